//! A kill, a power loss, a full disk and a silent peer leave what they leave on Linux.

use super::harness::{Guest, compile, folder, in_world, program, run};
use sim::{HostId, World};
use std::sync::LazyLock;
use std::time::Duration;

static PROGRAM: LazyLock<String> = LazyLock::new(|| compile("survivors", &[]).to_str().unwrap().to_owned());

fn remains(seed: u64, word: &str, hit: fn(&World, HostId) -> bool) -> String {
    let folder = folder();
    let program = program(folder.path(), &[&PROGRAM, "remains", word]);
    in_world(seed, move |world| async move {
        let guest = Guest::start(&world, "guest", program, None);
        world.sleep(Duration::from_secs(4)).await;
        assert!(hit(&world, guest.host));
        world.start(guest.host);
        guest.ended(&world).await.output
    })
}

fn results(output: &str) -> Vec<&str> {
    output.lines().filter_map(|line| line.rsplit(" = ").next()).collect()
}

#[test]
fn a_kill_keeps_mapped_bytes_shared_memory_times_and_the_clock() {
    assert_eq!(remains(1, "plain", World::crash), "mapped new; memory kept; old 1; booted 0; orphaned 1");
}

#[test]
fn a_power_loss_keeps_mapped_bytes_for_sure_only_if_any_process_has_synced_them() {
    let kept = |word| {
        (0..10)
            .filter(|seed| remains(*seed, word, World::power_loss).starts_with("mapped new; memory ; old 1; booted 1"))
            .count()
    };
    assert_eq!(kept("synced"), 10);
    assert!((1..10).contains(&kept("plain")));
}

#[test]
fn a_call_that_fails_on_a_full_disk_changes_nothing_and_a_removal_makes_room() {
    let (folder, mut config) = (folder(), sim::Config::default());
    let program = program(folder.path(), &[&PROGRAM, "fill"]);
    config.disk.capacity = 4 << 20;
    let driver = |world: World| async move { Guest::start(&world, "guest", program, None).ended(&world).await.output };
    let (output, full) = (sim::run(1_u64, config, driver).expect_clean(), "-1 No space left on device");
    assert_eq!(results(&output), [full, "0", "0", full, "-1 No such file or directory", "0", "1048576"]);
}

#[test]
fn a_removed_file_ends_with_its_last_mapping() {
    assert_eq!(run(1, &[&PROGRAM, "map-and-remove"]).output, "total = 0\n");
}

#[test]
fn a_connection_ends_and_waits_as_with_tcp() {
    for (word, returns, expected) in [
        ("later", true, "Connection reset by peer after 0 s"),
        ("later", false, "Connection timed out after 924 s"),
        ("plain", true, "Resource temporarily unavailable after 2000 s"),
        ("keep-alive", false, "Connection timed out after 5 s"),
        ("keep-alive", true, "Connection reset by peer after 3 s"),
        ("user-timeout", false, "Connection timed out after 3 s"),
        ("unread", false, "Connection reset by peer after 1 s"),
        ("large", false, "1448 bytes after 0 s"),
    ] {
        let folder = folder();
        let [serve, mut ask] = ["serve", "ask"].map(|habit| program(folder.path(), &[&PROGRAM, habit, word]));
        let output = in_world(1, move |world| async move {
            let server = Guest::start(&world, "server", serve, None);
            ask.names.push(("server".to_owned(), world.ip(server.host)));
            let client = Guest::start(&world, "client", ask, None);
            world.set_link(
                server.host,
                client.host,
                sim::LinkConfig { bytes_per_second: Some(100_000), ..Default::default() },
            );

            world.sleep(Duration::from_secs(3)).await;
            world.power_loss(server.host);
            world.sleep(Duration::from_millis(500)).await;
            if returns {
                world.power_on(server.host);
            }
            client.ended(&world).await.output
        });
        assert_eq!(output, expected, "{word}");
    }
}
