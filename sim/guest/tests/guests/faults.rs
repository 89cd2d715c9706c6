//! The world's faults reach a guest.

use super::harness::{Guest, HABITS, Seen, folder, in_world, program};
use sim::World;
use sim_guest::End;
use std::time::Duration;

/// Starts a command, hits its host after some time, and starts it again.
fn second_start(seed: u64, command: &[&str], hit: fn(&World, sim::HostId) -> bool) -> Seen {
    let folder = folder();
    let program = program(folder.path(), command);
    in_world(seed, move |world| async move {
        let guest = Guest::start(&world, "guest", program, None);
        world.sleep(Duration::from_millis(1500 + 37 * seed)).await;
        assert!(hit(&world, guest.host));
        world.start(guest.host);
        guest.ended(&world).await
    })
}

#[test]
fn a_kill_keeps_all_that_was_written_moved_and_removed() {
    let script =
        "[ -d d ] && exec grep -r . . ; mkdir c; echo one > c/f; mv c d; rm old/a; echo ! >> real.txt; sleep 9";
    let output = second_start(1, &["sh", "-c", script], World::crash).output;
    assert_eq!(output, "./d/f:one\n./old/b:old/b\n./real.txt:real.txt!\n");
}

#[test]
fn a_power_loss_tears_a_checkpoint_only_if_it_was_not_synced() {
    let torn = |command: &[&str]| {
        let outputs = (0..20).map(|seed| second_start(seed, command, World::power_loss).output);
        outputs.filter(|output| !output.ends_with("= 9999\n")).count()
    };
    assert_eq!(torn(&[&HABITS, "checkpoints", "synced"]), 0);
    assert_ne!(torn(&[&HABITS, "checkpoints"]), 0);
}

#[test]
fn a_disk_folder_keeps_its_names_and_any_sync_makes_them_durable() {
    let script = "[ -d /data/d ] && exec grep -r . /data real.txt; echo ! >> real.txt; cd /data; mkdir c e; echo one > c/f; \
                  sync c/f; mv c/f c/g; mv c d; : > e/h; rm -r e; truncate -s 9M big; sync big; sleep 9";
    for seed in 0..5 {
        let folder = folder();
        let mut program = program(folder.path(), &["sh", "-c", script]);
        program.disk_folders.push("/data".into());
        let (files, seen) = in_world(seed, |world| async move {
            let guest = Guest::start(&world, "guest", program, None);
            world.sleep(Duration::from_millis(900)).await;
            world.power_loss(guest.host);
            let disk = world.disk_snapshot(guest.host);
            let files: Vec<String> = disk.files().map(|(path, size)| format!("{path} {size}")).collect();
            world.edit_file(guest.host, "/data/big", None);
            world.start(guest.host);
            (files, guest.ended(&world).await)
        });
        assert_eq!(files, ["/data/big 9437184", "/data/d/g 4"]);
        assert_eq!(seen.output, "/data/d/g:one\nreal.txt:real.txt\n");
    }
}

#[test]
fn a_failing_disk_fails_the_write() {
    let folder = folder();
    let program = program(folder.path(), &["sh", "-c", "exec > /dev/null 2>&1 3> f; sleep 2; echo a >&3 || exit 5"]);
    let seen = in_world(1, |world| async move {
        let guest = Guest::start(&world, "guest", program, None);
        world.sleep(Duration::from_secs(1)).await;
        world.install(sim::Fault::Disk(guest.host, sim::DiskFault::Full));
        guest.ended(&world).await
    });
    assert_eq!(seen.end, Some(End::Exited(5)));
}

#[test]
fn a_sender_meets_full_buffers_and_then_the_reset_of_a_crashed_peer() {
    let folder = folder();
    let (serve, mut flood) =
        (program(folder.path(), &[&HABITS, "serve"]), program(folder.path(), &[&HABITS, "flood", "server"]));
    let seen = in_world(1, |world| async move {
        let server = Guest::start(&world, "server", serve, None);
        flood.names.push(("server".to_owned(), world.ip(server.host)));
        let client = Guest::start(&world, "client", flood, None);
        world.sleep(Duration::from_secs(60)).await;
        world.crash(server.host);
        client.ended(&world).await
    });
    let results: Vec<_> = seen.output.lines().filter_map(|line| line.rsplit(" = ").next()).collect();
    assert_eq!(results, ["1", "\"33554432\"", "1"]);
}

#[test]
fn a_signal_reaches_a_handler_or_ends_the_guest() {
    let ended = |script: &str| {
        let folder = folder();
        let program = program(folder.path(), &["sh", "-c", script]);
        in_world(1, |world| async move { Guest::start(&world, "guest", program, Some(15)).ended(&world).await }).end
    };
    assert_eq!(ended("sleep 999"), Some(End::Signaled(15)));
    assert_eq!(ended("trap 'exit 3' TERM; sleep 999"), Some(End::Exited(3)));
}

#[test]
fn a_step_of_the_hosts_wall_clock_shows() {
    let folder = folder();
    let program = program(folder.path(), &["sh", "-c", "a=$(date +%s); sleep 10; echo $((($(date +%s) - a) / 100))"]);
    let seen = in_world(1, |world| async move {
        let guest = Guest::start(&world, "guest", program, None);
        world.sleep(Duration::from_secs(5)).await;
        world.install(sim::Fault::Clock(guest.host, sim::ClockFault::Step { by_ms: 500_000 }));
        guest.ended(&world).await
    });
    assert_eq!(seen.output, "5\n");
}

#[test]
fn a_hole_needs_no_space_and_only_a_changed_file_needs_a_sync() {
    let ended = |fault: sim::DiskFault, last: &str| {
        let (folder, script) = (folder(), format!("echo a > /data/f; sync /data/f; sleep 2; {last} || exit 5"));
        let mut program = program(folder.path(), &["sh", "-c", &script]);
        program.disk_folders = vec!["/data".into()];
        in_world(1, |world| async move {
            let guest = Guest::start(&world, "guest", program, None);
            world.sleep(Duration::from_secs(1)).await;
            world.install(sim::Fault::Disk(guest.host, fault));
            guest.ended(&world).await
        })
        .end
    };
    let (failing, expected) =
        (sim::DiskFault::SyncError { ppm: 1_000_000 }, [0, 5].map(|code| Some(End::Exited(code))));
    assert_eq!(["truncate -s 1M /data/f", "echo b >> /data/f"].map(|last| ended(sim::DiskFault::Full, last)), expected);
    assert_eq!(["sync /data/f", "echo b >> /data/f; sync /data/f"].map(|last| ended(failing.clone(), last)), expected);
}

/// PostgreSQL overwrites its control file in this way, and never starts again if the file is a mixture.
#[test]
fn a_failed_write_does_not_tear_the_page_that_it_overwrites() {
    let script = "if [ -e f ]; then cat f; else printf aaaaaaaa > f; sync; sleep 2; printf bbbbbbbb 1<> f 2>&-; fi";
    for seed in 0..10 {
        let folder = folder();
        let program = program(folder.path(), &["sh", "-c", script]);
        let output = in_world(seed, |world| async move {
            let guest = Guest::start(&world, "guest", program, None);
            world.sleep(Duration::from_secs(1)).await;
            world.install(sim::Fault::Disk(guest.host, sim::DiskFault::WriteError { ppm: 1_000_000 }));
            assert_eq!(guest.ended(&world).await.end, Some(End::Exited(1)));
            world.heal();
            world.start(guest.host);
            guest.ended(&world).await.output
        });
        assert!(["aaaaaaaa", "bbbbbbbb"].contains(&output.as_str()), "seed {seed}: {output}");
    }
}
