use crate::{Overrides, Scenario};

const COMPOSE: &str = include_str!("../../../tests/inputs/compose.yaml");
const STRIMZI: &str = include_str!("../../../tests/inputs/strimzi.yaml");
const DESCRIBED: &str = include_str!("../../../tests/inputs/described.txt");
const LOGGED: &str = include_str!("../../../tests/inputs/logged.txt");

/// The cluster's settings afterwards.
fn applied(file: impl AsRef<[u8]>, own: &str, set: Option<&str>) -> Result<String, String> {
    let (mut scenario, mut overrides) =
        (format!("name = 'a'\n{own}").parse::<Scenario>().unwrap(), Overrides::default());
    set.into_iter().for_each(|set| overrides.set(set).unwrap());
    let notes = overrides.add_properties(file.as_ref());
    assert!(!format!("{notes:?}").contains("hunter2"), "{notes:?}");
    notes?;
    overrides.apply(&mut scenario);
    Ok(scenario.cluster.config.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" "))
}

#[test]
fn each_format_gives_the_same_settings_however_it_was_saved() {
    let mixed: Vec<_> =
        LOGGED.lines().map(|line| format!("kafka-1  | {line}\nshop-1   | num.partitions = 7\n")).collect();
    for text in [COMPOSE, STRIMZI, DESCRIBED, LOGGED, &mixed.concat(), &DESCRIBED.replace(' ', "\u{a0}")] {
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        for bytes in [text.into(), windows.encode_utf16().flat_map(u16::to_le_bytes).collect(), windows.into_bytes()] {
            let expected = "broker.session.timeout.ms=6000 log.cleanup.policy=compact,delete min.insync.replicas=2";
            assert_eq!(applied(bytes, "", None).as_deref(), Ok(expected), "{text}");
        }
    }
}

#[test]
fn a_listed_or_omitted_default_replaces_the_scenarios_own_value() {
    for text in [DESCRIBED, LOGGED, COMPOSE, STRIMZI] {
        assert!(!applied(text, "cluster.config.default.replication.factor = 3", None).unwrap().contains("factor"));
    }
}

#[test]
fn different_brokers_and_variables_need_a_choice() {
    let second = |text: &str, between| {
        format!(
            "{text}{between}{}",
            text.replace(" 1", " 7").replace("factor = 7", "factor = 1").replace("min.insync", "no.such")
        )
    };
    for (text, why) in [
        (COMPOSE.replace("ID: 2", "ID: 2\n      KAFKA_MIN_INSYNC_REPLICAS: 1"), "min.insync.replicas (one and two)"),
        (second(STRIMZI, "---\n"), "different brokers"),
        (second(DESCRIBED, ""), "(broker 1 and broker 7)"),
        (second(LOGGED, ""), "(node 1 and node 7)"),
        (COMPOSE.replace("REPLICAS: 2", "REPLICAS: ${ISR:-hunter2}"), "unresolved variables"),
        (COMPOSE.replace("REPLICAS: 2", "REPLICAS: $ISR"), "unresolved variables"),
        (COMPOSE.replace("REPLICAS: 2", "REPLICAS:"), "unresolved variables"),
    ] {
        let error = applied(&text, "", None).unwrap_err();
        assert!(error.contains(why), "{error}");
        assert!(applied(&text, "", Some("min.insync.replicas=3")).unwrap().ends_with("replicas=3"));
    }
}

#[test]
fn a_file_that_cannot_be_read_whole_is_refused_without_its_secrets() {
    let doubled: Vec<_> = (1..40).map(|level| format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1)).collect();
    for (text, why) in [
        (format!("---\na0: &a0 hunter2\n{}", doubled.concat()), "exceeds a limit"),
        (format!("---\na: &a {}\nb: [{}]", "x".repeat(100_000), "*a,".repeat(999)), "exceeds a limit"),
        (format!("---\na: &a x\nb: [{}]", "*a,".repeat(1001)), "exceeds a limit"),
        ("[".repeat(100_000), "exceeds a limit"),
        (COMPOSE.replace("hunter2", "*hunter2"), "invalid YAML or JSON in line 5"),
        (COMPOSE.replace("  one:", "  one:\n    env_file: kafka.env"), "docker compose config"),
        (STRIMZI.replace("kind: Kafka", "kind: KafkaConnect"), "neither"),
        (STRIMZI.replace("ssl.key.password", "min.insync.replicas"), "a key twice"),
        (DESCRIBED.replace("broker 1", "topic orders"), "describes no broker"),
        (DESCRIBED.replace("6000 ", "60\n00 "), "line 4"),
    ] {
        let error = applied(&text, "", None).unwrap_err();
        assert!(error.contains(why), "{why}: {error}");
    }
}

#[test]
fn each_image_has_its_own_prefix_and_defaults() {
    let single = "offsets.topic.replication.factor=1";
    for (image, variables, setting, is_applied) in [
        ("apache/kafka:4.3.1", "", single, true),
        ("apache/kafka:4.3.1", "KAFKA_NODE_ID: 1", single, false),
        ("mirror:5000/apache/kafka", "KAFKA_CFG_NUM_PARTITIONS: 7", "num.partitions=7", false),
        ("confluentinc/cp-kafka:7.6.0", "KAFKA_NUM_PARTITIONS: 7", "num.partitions=7", true),
        ("confluentinc/confluent-local", "KAFKA_NODE_ID: 1", "rebalance.delay.ms=0", true),
        ("docker.io/bitnami/kafka:3.9", "KAFKA_CFG_NODE_ID: 1", single, true),
        ("bitnami/kafka", "KAFKA_NUM_PARTITIONS: 7, KAFKA_CFG_NUM_PARTITIONS: 2", "num.partitions=7", true),
        ("bitnami/kafka", "KAFKA_MAX_MESSAGE_BYTES: 7000", "message.max.bytes=7000", true),
    ] {
        let text = format!("services:\n  a:\n    image: '{image}'\n    environment: {{ {variables} }}");
        assert_eq!(applied(&text, "", None).unwrap().contains(setting), is_applied, "{text}");
    }
}

#[test]
fn since_kafka_4_1_the_controllers_decide_the_minimum() {
    let newer = COMPOSE.replace("bitnami/kafka:4.0", "bitnami/kafka:4.1");
    assert!(applied(newer, "", None).unwrap().ends_with("min.insync.replicas=1"));
}
