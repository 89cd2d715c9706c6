//! The answer is about the user's cluster, and the verdict says where it is not.

use crate::user::{PASSES, User};

#[test]
fn an_omitted_or_ignored_minimum_is_one_and_loses_records() {
    let user = User::new();
    for file in ["strimzi-without-minimum.yaml", "bitnami-without-prefix.yaml"] {
        let text = user.sees(
            &format!("run leader-alone --seed 42 --no-files --set default.replication.factor=3 --config {file}"),
            10,
            &["records are gone"],
        );
        assert!(!text.contains("none was lost"), "{text}");
    }
}

#[test]
fn an_unknown_minimum_loses_records_until_the_file_of_the_controllers_shows_it() {
    let user = User::new();
    user.write("broker.properties", "process.roles=broker\nmin.insync.replicas=2");
    user.write("controller.properties", "process.roles=controller\nmin.insync.replicas=2");
    let run = "run leader-alone --seed 42 --set default.replication.factor=3 --set kafka.version=4.3 \
        --config broker.properties";
    user.sees(&format!("{run} --no-files"), 10, &["records are gone", "Note: No file describes a controller"]);

    let both = "--config broker.properties --config controller.properties";
    let text = user.sees(&format!("{run} --config controller.properties --out out"), 0, &["none was lost", both]);
    assert!(!text.contains("unknown"), "{text}");
    user.sees(&format!("{run} --config absent.properties"), 14, &["trial: absent.properties: "]);
}

#[test]
fn an_ignored_key_is_in_each_form_of_the_verdict_and_not_in_the_run() {
    let user = User::new();
    for (file, key, phrase) in [
        ("bitnami-without-prefix.yaml", "insync.replicas\" = 2", "Your image ignores KAFKA_MIN_INSYNC_REPLICAS"),
        (
            "session-on-broker.yaml",
            "broker.session",
            "broker.session.timeout.ms is set on a node that is not a controller",
        ),
        ("strimzi-forbidden.yaml", "7000", "Strimzi ignores your controller.quorum.request.timeout.ms"),
    ] {
        let flags = format!("idle --config {file} --out {file}.out");
        user.sees(&format!("run {flags} --seed 1"), 0, &["Note: "]);
        assert!(!user.read(&format!("{file}.out/scenario.toml")).contains(key), "{file}");
        for name in ["report.txt", "report.html", "run.json"] {
            assert!(user.read(&format!("{file}.out/{name}")).contains(phrase), "{file}: {name}");
        }
    }

    for format in ["text", "json", "junit", "github"] {
        let words = format!("explore idle --runs 1 --config strimzi-forbidden.yaml --format {format}");
        let [stdout, _] = crate::user::printed(user.command(&words), 0);
        assert!(stdout.contains("Strimzi ignores your"), "{format}: {stdout}");
    }
}

#[test]
fn a_draw_has_no_setting_that_the_cluster_lacks() {
    let user = User::new();
    user.write("plain.properties", "node.id=1");
    for seed in 1..=3 {
        user.json(&format!("run swarm --seed {seed} --config plain.properties --until 1s --out {seed}"));
        let text = user.read(&format!("{seed}/scenario.toml"));
        assert!(text.contains("\nconfig = { \"min.insync.replicas\" = 1 }\n"), "{text}");
    }
}

#[test]
fn the_settings_of_real_clients_fit() {
    let user = User::new();
    user.sees(&format!("run {PASSES} --seed 1 --no-files --set delivery.timeout.ms=2147483647"), 0, &[]);
    let settings = "delivery.timeout.ms=300000 request.timeout.ms=60000 batch.size=65536 heartbeat.interval.ms=1000 \
        partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor";
    user.json(&format!(
        "run killed-consumer.toml --seed 1 --until 5s --out out --set {}",
        settings.replace(' ', " --set ")
    ));

    let text = user.read("out/scenario.toml");
    for field in
        ["delivery-timeout = \"300s", "batch-bytes = \"64KiB", "heartbeat-interval = \"1s", "protocol = \"cooperative"]
    {
        assert!(text.contains(field), "{field}: {text}");
    }
}
