//! Nothing that a user has asked for is left out in silence.

use crate::user::User;

#[test]
fn an_offline_partition_does_not_stop_the_writes_to_others() {
    User::new().sees("run starved.toml --seed 1 --no-files", 10, &["gone", "orders-1"]);
}

#[test]
fn records_that_do_not_fit_into_the_buffer_are_counted() {
    let run = User::new().json("run buffer-fills.toml --seed 1 --no-files");
    // 67 records fill the buffer after 3.4 s. The first of them expires after 5 s.
    let unsent = run["account"]["totals"]["never_sent"].as_u64().unwrap();
    assert!((30..40).contains(&unsent), "{}", run["account"]);
}

#[test]
fn the_file_of_a_client_or_a_topic_is_refused_with_the_flags_that_replace_it() {
    let (user, run) = (User::new(), "run acks-one.toml --seed 1 --config producer.properties");
    user.sees(run, 14, &["keys of clients or topics", "use --set", "acks=1", "enable.idempotence=false"]);
    std::fs::write(user.0.path().join("producer.properties"), "min.insync.replicas=2\nflush.messages=1").unwrap();
    user.sees(run, 14, &["(flush.messages); use --set"]);
}

#[test]
fn a_campaign_does_not_pass_a_file_that_it_never_ran() {
    let user = User::new();
    let explore = "explore idle acks-one.toml --runs 1";
    for format in ["text", "junit", "github"] {
        user.sees(&format!("--format {format} {explore} --out shard"), 11, &["1 scenario had no run: acks-one.toml."]);
    }
    user.sees("merge shard", 11, &["1 scenario had no run: acks-one.toml."]);
    assert_eq!(user.json("merge shard")["scenarios_without_run"], serde_json::json!(["acks-one.toml"]));

    let of_other_shard = user.sees("explore idle acks-one.toml --runs 2 --shard 0/2", 0, &[]);
    assert!(!of_other_shard.contains("had no run"), "{of_other_shard}");
    user.sees("--quiet explore --runs 1", 0, &["scenarios had no run: "]);
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[expect(clippy::disallowed_methods, reason = "it waits for another process")]
fn a_run_that_is_killed_keeps_its_log() {
    let user = User::new();
    let mut command = user.command("--quiet run idle --seed 1 --out run --time-limit 12h -- sh -c");
    let mut trial = command.arg("echo started; while :; do sleep 0.01; done").spawn().unwrap();
    while std::fs::read(user.0.path().join("run/command.log")).unwrap_or_default().is_empty() {
        assert_eq!(trial.try_wait().unwrap(), None);
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    trial.kill().unwrap();
    trial.wait().unwrap();
    assert_eq!(user.read("run/command.log"), "started\n");
    assert!(!user.0.path().join("run/run.json").exists());
}

#[test]
fn a_chosen_read_latency_is_accepted_with_a_warning() {
    let user = User::new();
    for (latency, is_chosen) in [("2s", true), ("100us..1ms", false)] {
        user.write("slow.toml", &format!("name = 'slow'\ndisk.read-latency = '{latency}'"));
        assert_eq!(user.sees("scenario check slow.toml", 0, &[]).contains("`read-latency` has no effect"), is_chosen);
    }
}
