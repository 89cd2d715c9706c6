use super::*;
use crate::services::mount::Kind;
use serde_json::{Value, json};

/// Adds what Compose adds to a project: its name, a broker, and the default network.
fn resolved(mut document: Value) -> Result<Resolved, String> {
    document["name"] = "shop".into();
    if document["services"]["kafka"].is_null() {
        document["services"]["kafka"] = json!({ "image": "apache/kafka" });
    }
    for service in document["services"].as_object_mut().unwrap().values_mut() {
        if service["networks"].is_null() && service["network_mode"].is_null() {
            service["networks"] = json!({ "default": null });
        }
    }
    Resolved::new(document, "/shop".into(), [("TOKEN".to_owned(), "of the shell".to_owned())].into_iter().collect())
        .map_err(|error| error.to_string())
}

fn system(document: Value, selected: &[&str], left_out: &[&str]) -> Result<(Vec<Member>, String), String> {
    let [selected, left_out] = [selected, left_out].map(|names| Vec::from_iter(names.iter().map(ToString::to_string)));
    let resolved = resolved(document)?;
    let plan = Plan::new(&resolved, Choice { selected: &selected, left_out: &left_out });
    let (members, compose) = plan.and_then(|plan| plan.system(&[])).map_err(|error| error.to_string())?;
    let notes = Vec::from_iter(compose.differences.notes.iter().map(|note| note.text.as_str())).join(" ");
    Ok((members, format!("{notes} Limits: {}.", compose.differences.limit_memory.join(", "))))
}

fn members(services: Value) -> Vec<Member> {
    system(json!({ "services": services }), &[], &[]).unwrap().0
}

fn names(members: &[Member]) -> String {
    Vec::from_iter(members.iter().map(|member| member.name.as_str())).join(" ")
}

fn after(condition: &str) -> Value {
    json!({ "condition": format!("service_{condition}"), "required": true })
}

fn bind(source: &str, is_read_only: bool) -> Value {
    json!({ "type": "bind", "source": source, "target": "/data", "read_only": is_read_only })
}

fn shop() -> Value {
    json!({ "services": {
        "zookeeper": { "image": "confluentinc/cp-zookeeper:7.4.0" },
        "kafka": {
            "image": "confluentinc/cp-kafka:7.4.0",
            "container_name": "Shop_Kafka",
            "ports": [{ "target": 9092, "published": "19092", "protocol": "tcp" }],
            "environment": { "KAFKA_ADVERTISED_LISTENERS": "IN://kafka:29092,OUT://localhost:19092" },
        },
        "topics": { "image": "confluentinc/cp-kafka:7.4.0", "command": ["kafka-topics", "--list"] },
        "ui": { "image": "provectuslabs/kafka-ui" },
        "db": {
            "image": "postgres",
            "ports": [{ "target": 5432, "published": "5433" }, { "target": 53, "published": "53", "protocol": "udp" }],
            "volumes": [bind("../shared", true)],
            "healthcheck": { "test": ["CMD", "pg_isready"], "interval": "1m30s" },
            "mem_limit": "1073741824",
        },
        "migrate": { "build": { "context": "." }, "depends_on": { "db": after("healthy") } },
        "admin": {
            "image": "app",
            "command": ["run", "$$HOME"],
            "deploy": { "replicas": 2, "resources": {}, "placement": {} },
            "depends_on": { "migrate": after("completed_successfully"), "topics": after("started") },
        },
    } })
}

#[test]
fn the_cluster_replaces_brokers_and_jobs_and_the_verdict_lists_the_differences() {
    let (members, notes) = system(shop(), &[], &[]).unwrap();
    assert_eq!(names(&members), "service-admin-1 service-admin-2 db migrate");
    let [admin, _, db, migrate] = &members[..] else { panic!() };
    assert!(migrate.role == Role::Once && admin.after == [3] && db.published == [(5433, 5432)]);
    for (host, port, is_known) in [("kafka", 29092, true), ("shop_kafka", 9092, true), ("localhost", 19092, false)] {
        assert_eq!(db.brokers.contains(&(host.to_owned(), port)), is_known, "{:?}", db.brokers);
    }

    let [admin, db, migrate] = [admin, db, migrate].map(|member| member.container.as_ref().unwrap());
    assert_eq!(admin.command.as_ref().unwrap(), &["run", "$HOME"]);
    assert_eq!(migrate.images, ["shop-migrate", "shop_migrate"]);
    assert_eq!((db.needs_kafka, admin.needs_kafka, db.health.as_ref().unwrap().interval.as_secs()), (false, true, 90));
    assert!(matches!(&db.mounts[0].kind, Kind::Bind(source) if source == "../shared") && db.mounts[0].is_read_only);
    for part in ["which do not run: topics.", "file do not run: ui.", "Limits: db."] {
        assert!(notes.contains(part), "{part}: {notes}");
    }
}

#[test]
fn a_user_selects_services_and_leaves_out_even_a_dependency() {
    for (selected, left_out, expected) in [
        (&["migrate", "ui"][..], &[][..], "db migrate ui"),
        (&["migrate"], &["db"], "migrate"),
        (&[], &["admin", "topics"], "db migrate"),
        (&["topics"], &[], "topics"),
    ] {
        assert_eq!(names(&system(shop(), selected, left_out).unwrap().0), expected);
    }
    for (left_out, why) in [("kafka", "replaces that broker"), ("bd", "unknown service `bd`; expected one of admin")] {
        assert!(system(shop(), &[], &[left_out]).err().unwrap().contains(why));
    }
}

#[test]
fn only_a_real_broker_is_replaced() {
    let variables = json!({ "KAFKA_NODE_ID": "1", "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:9092" });
    let with_variables = |image: &str| json!({ "image": image, "environment": variables });
    let services = json!({
        "kafka": { "build": {}, "environment": variables },
        "billing": with_variables("shop/billing"),
        "consumer": with_variables("shop/spring-kafka"),
        "console": { "image": "shop/console" },
        "zookeeper": { "image": "zookeeper" },
        "search": { "image": "solr", "environment": { "ZK_HOST": "zookeeper:2181" } },
    });
    assert_eq!(names(&members(services)), "billing console consumer search zookeeper");

    let why = system(json!({ "services": { "kafka": { "image": "shop/billing" } } }), &[], &[]).err().unwrap();
    assert!(why.contains("no service is a Kafka broker"), "{why}");
}

#[test]
fn a_service_resolves_only_the_names_on_its_networks() {
    let members = members(json!({
        "kafka": { "image": "apache/kafka", "networks": { "back": null } },
        "api": { "image": "x", "networks": { "front": { "aliases": ["www"] }, "back": { "aliases": ["inner"] } } },
        "web": {
            "image": "x", "networks": { "front": null }, "links": ["api:rest"], "extra_hosts": ["me=host-gateway"],
        },
    }));
    let peers = Vec::from_iter(members[1].peers.iter().flatten().map(|(name, peer)| format!("{name}={peer:?}")));
    assert_eq!(peers, ["api=Member(0)", "me=Host", "rest=Member(0)", "web=Member(1)", "www=Member(0)"]);
    assert_eq!(members.iter().map(|member| member.brokers.len()).collect::<Vec<_>>(), [1, 0]);
}

#[test]
fn a_mount_is_shared_if_another_container_can_see_its_changes() {
    let service = |mount: Value| json!({ "image": "x", "volumes": [mount] });
    for (first, second, is_shared) in [
        (bind("spool", false), bind("spool", true), true),
        (bind("spool", true), bind("spool/out", false), true),
        (bind("spool", true), bind("spool", true), false),
        (bind("spool", false), bind("spool-2", false), false),
    ] {
        for member in members(json!({ "a": service(first), "b": service(second) })) {
            assert_eq!(member.container.unwrap().mounts[0].shared_as.is_some(), is_shared);
        }
    }
}

#[test]
fn configs_and_secrets_come_from_files_texts_and_variables() {
    let document = json!({
        "services": { "a": {
            "image": "x",
            "configs": [{ "source": "text", "target": "/etc/a", "mode": "0400", "uid": "7" }],
            "secrets": [{ "source": "file" }, { "source": "variable", "target": "token" }],
        } },
        "configs": { "text": { "content": "5$$" } },
        "secrets": { "file": { "file": "db.txt" }, "variable": { "environment": "TOKEN" } },
    });
    let members = system(document, &[], &[]).unwrap().0;
    let described = members[0].container.as_ref().unwrap().mounts.iter().map(|mount| match &mount.kind {
        Kind::Text(text, access) => format!("{} {text} {:o} {:?}", mount.target.display(), access.mode, access.owner),
        Kind::Bind(source) => format!("{} {} {}", mount.target.display(), source.display(), mount.is_read_only),
        _ => panic!(),
    });
    let expected =
        ["/etc/a 5$ 400 (7, 0)", "/run/secrets/file db.txt true", "/run/secrets/token of the shell 444 (0, 0)"];
    assert_eq!(Vec::from_iter(described), expected);
}

#[test]
fn a_key_is_harmless_or_is_refused_with_the_service_and_a_remedy() {
    let harmless = json!({
        "image": "x", "labels": { "a.b": "c" }, "cpus": 0.5, "privileged": false, "x-own": { "pid": 1 }, "scale": 128,
        "ulimits": { "nofile": { "soft": 65536, "hard": 65536 }, "memlock": -1 }, "security_opt": ["label=disable"],
    });
    assert_eq!(members(json!({ "a": harmless })).len(), 128);

    let volume = |options: Value| json!([{ "type": "volume", "target": "/v", "volume": options }]);
    for (key, value, why) in [
        ("from_the_future", json!("hunter2"), "cannot simulate `from_the_future`"),
        ("privileged", json!(true), "`privileged`"),
        ("pid", json!("host"), "`pid`"),
        ("ulimits", json!({ "nofile": 99 }), "`ulimits.nofile`"),
        ("sysctls", json!({ "net.ipv4.tcp_keepalive_time": "9" }), "`sysctls.net.ipv4.tcp_keepalive_time`"),
        ("deploy", json!({ "resources": { "reservations": { "devices": [] } } }), "reservations.devices`"),
        ("cap_add", json!(["NET_ADMIN"]), "`cap_add: NET_ADMIN`"),
        ("post_start", json!([{ "command": ["hunter2"] }]), "move the hook"),
        ("volumes_from", json!(["kafka"]), "name the volume"),
        ("volumes", volume(json!({ "subpath": "a" })), "`volumes.volume.subpath`"),
        ("volumes", json!([bind("/var/run/docker.sock", true)]), "a run has no engine"),
        ("volumes", json!([bind("/proc", true)]), "of the engine's host"),
        ("tmpfs", json!(["/tmp:huge=always"]), "`tmpfs: huge=always`"),
        ("secrets", json!([{ "source": "key" }]), "`key` in `secrets` is not defined"),
        ("network_mode", json!("service:kafka"), "connect by name"),
        ("image", json!("-o hunter2"), "not the name of an image"),
    ] {
        let mut service = json!({ "image": "x" });
        service[key] = value;
        let error = system(json!({ "services": { "a": service } }), &[], &[]).err().unwrap_or_default();
        let names_service = error.starts_with("service `a`: ") && error.contains("--without a ");
        assert!(error.contains(why) && names_service && !error.contains("hunter2"), "{why}: {error}");
    }
}

#[test]
fn a_project_that_cannot_run_is_refused() {
    let redpanda = json!({ "image": "redpandadata/redpanda", "command": ["redpanda", "start"] });
    for (services, why) in [
        (json!({}), "add your application as `-- COMMAND`"),
        (json!({ "a": { "image": "x", "scale": 129 } }), "129 containers, and a run takes 128"),
        (json!({ "a": { "image": "x", "depends_on": { "a": after("started") } } }), "`depends_on` has a circle"),
        (json!({ "a.b": { "image": "x" }, "a-b": { "image": "x" } }), "both run on the host `a-b`"),
        (
            json!({ "kafka": redpanda, "a": { "image": "x", "environment": { "URL": "http://kafka:8081" } } }),
            "`a`: it needs the schema registry at kafka:8081",
        ),
        (json!({ "a": { "image": "x", "command": "run" } }), "normalized form"),
        (json!({ "a": { "image": "x", "env_file": [] } }), "normalized form"),
        (json!({ "a": { "image": "x:${TAG}" } }), "it has variables"),
    ] {
        let error = system(json!({ "services": services }), &[], &[]).err().unwrap_or_default();
        assert!(error.contains(why), "{why}: {error}");
    }
}

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod topics {
    use super::*;

    fn topics(services: Value) -> Result<String, String> {
        let resolved = resolved(json!({ "services": services }))?;
        let topics = Plan::new(&resolved, Choice::default())
            .and_then(|plan| plan.topics())
            .map_err(|error| error.to_string())?;
        Ok(json!(topics).to_string().replace(['"', '{', '}'], ""))
    }

    fn of_script(script: &str) -> Result<String, String> {
        let command = ["sh", "-c", &script.replace('$', "$$")];
        topics(json!({ "job": { "image": "apache/kafka", "command": command, "environment": { "ALL": "a b" } } }))
    }

    #[test]
    fn a_job_creates_what_its_script_creates() {
        let script = r#"until echo > /dev/tcp/kafka/9092 && nc -z kafka 9092; do sleep 1; done
            create() { /opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:9092 --create --topic "$@"; }
            for name in $ALL; do kafka-topics --describe --topic $name || create $name --partitions=2; done
            create a --if-not-exists --partitions 9
            kafka-topics --list | grep -qx b || create never
            kafka-configs --alter --entity-type topics --entity-name b --add-config 'cleanup.policy=[compact,delete]'
            rpk topic create c -r 3 -c retention.ms=5
            sleep infinity"#;
        let expected = "[config:,name:a,partitions:2,replicas:null,\
            config:cleanup.policy:compact,delete,name:b,partitions:2,replicas:null,\
            config:retention.ms:5,name:c,partitions:null,replicas:3]";
        assert_eq!(of_script(script).as_deref(), Ok(expected));
    }

    #[test]
    fn a_job_with_an_unknown_effect_is_refused() {
        for (script, why) in [
            ("echo 1 | kafka-console-producer.sh --topic a", "it runs `kafka-console-producer`"),
            ("for name in $(cat /etc/kafka/topics); do :; done", "it needs a file of its image"),
            ("kafka-topics --create --topic a --config no.such=1", "a setting that a run lacks"),
            ("until kafka-topics --list | grep -q a; do sleep 200; done", "it keeps calling tools"),
            ("exit 3", "failed with exit code 3"),
        ] {
            let error = of_script(script).unwrap_err();
            assert!(error.contains(why) && error.contains("--without job"), "{why}: {error}");
        }
    }

    #[test]
    fn only_an_image_that_reads_the_variable_creates_its_topics() {
        let broker =
            |image| json!({ "kafka": { "image": image, "environment": { "KAFKA_CREATE_TOPICS": "a:3:1:compact" } } });
        let expected = "[config:cleanup.policy:compact,name:a,partitions:3,replicas:1]";
        assert_eq!(topics(broker("wurstmeister/kafka")).as_deref(), Ok(expected));
        assert_eq!(topics(broker("confluentinc/cp-kafka")).as_deref(), Ok("[]"));
    }
}
