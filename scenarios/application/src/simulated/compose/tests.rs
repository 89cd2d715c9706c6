use super::*;

const KAFKA: &str = "services:\n  kafka: { image: apache/kafka }\n";

fn read(text: &str, selected: &[&str], files: &[(&str, &str)]) -> Result<(Vec<Member>, Compose), String> {
    let reader = |path: &Path| {
        let mut all = files.iter().copied().chain([("compose.yaml", text)]);
        let found = all.find(|(name, _)| Path::new("/My Shop").join(name) == path);
        found.map(|(_, text)| text.as_bytes().to_vec()).ok_or(ErrorKind::NotFound.into())
    };
    let shell = [("SET", "shell"), ("EMPTY", "")].map(|(name, value)| (name.to_owned(), value.to_owned()));
    let selected: Vec<_> = selected.iter().map(|name| (*name).to_owned()).collect();
    read_compose("/My Shop/compose.yaml".as_ref(), &selected, shell.into(), &reader)
}

fn notes(compose: &Compose) -> String {
    compose.assumptions.iter().map(|assumption| format!("{} ", assumption.text)).collect()
}

/// The values are those of `docker compose config` 5.5.1.
#[test]
fn variables_have_the_values_that_compose_gives_them() {
    let service = r#"  app:
    build: .
    env_file: [app.env, { path: missing.env, required: false }]
    environment:
      - A=${SET} $SET ${FILE} $$SET $ ${NONE}
      - B=${EMPTY:-x} ${EMPTY-x} ${NONE:-${SET}} ${SET:+y} ${EMPTY:+y} ${EMPTY+y}
      - SET
      - NONE
      - BOTH=own
"#;
    let of_service =
        "\u{feff}# comment\r\nexport BOTH=file\r\nC = a b # c\r\nD='$SET\n#'\nE=\"$C\\n\\$\\\"\" # c\nF=a#b\n";
    let files = [(".env", "SET=file\nFILE=$SET"), ("app.env", of_service)];
    let (members, compose) = read(&[KAFKA, service].concat(), &[], &files).unwrap();
    let values: Vec<_> = members[0].environment.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let expected = [
        "A=shell shell shell $SET $ ",
        "B=x  shell y  y",
        "BOTH=own",
        "C=a b",
        "D=$SET\n#",
        "E=a b\n$\"",
        "F=a#b",
        "SET=shell",
    ];
    assert_eq!(LeanSet::from_iter(values.iter().map(String::as_str)), LeanSet::from_iter(expected));
    assert_eq!(members[0].container.as_ref().unwrap().images, ["myshop-app", "myshop_app"]);
    assert_eq!(notes(&compose), "The Compose file uses variables that are not set: NONE. ");
}

const SHOP: &str = r#"
services:
  zookeeper: { image: confluentinc/cp-zookeeper:7.4.0 }
  broker:
    image: confluentinc/cp-kafka:7.4.0
    container_name: Shop_Kafka
    ports: ["127.0.0.1:19092:9092"]
    environment: { KAFKA_ADVERTISED_LISTENERS: "IN://broker:29092,OUT://localhost:19092" }
  topics:
    image: confluentinc/cp-kafka:7.4.0
    command: >
      bash -c "kafka-topics --create --topic orders --partitions=6;
      kafka-topics --list; kafka-topics --create --topic $$X"
  ui: { image: provectuslabs/kafka-ui }
  debug: { image: busybox, profiles: [debug] }
  db:
    image: postgres
    ports: ["5433:5432", "53:53/udp", { target: 80, published: "8080" }]
    volumes: ["data:/var/lib/data", "./init:/init:ro", "../shared:/shared"]
    healthcheck: { test: pg_isready, interval: 1m30s }
    ulimits: { nofile: 99 }
  migrate: { image: migrate, depends_on: { db: { condition: service_healthy } } }
  admin:
    image: app
    command: run --name 'a b'
    deploy: { replicas: 2, resources: {} }
    healthcheck: { test: curl localhost }
    depends_on: { migrate: { condition: service_completed_successfully }, topics: { condition: service_started } }
"#;

#[test]
fn the_cluster_replaces_brokers_and_jobs_and_the_verdict_lists_what_is_ignored() {
    let (members, compose) = read(SHOP, &[], &[]).unwrap();
    let named = |name: &str| members.iter().find(|member| member.name == name).unwrap();
    let db = named("db");
    let admin = named("service-admin-2");
    assert!(members.len() == 4 && named("migrate").role == Role::Once && members[admin.after[0]].name == "migrate");
    assert_eq!((&admin.aliases[..], &db.published[..]), (&["admin".to_owned()][..], &[(5433, 5432), (8080, 80)][..]));
    for address in [("broker", 29092), ("localhost", 19092), ("shop_kafka", 9092)] {
        assert!(db.brokers.contains(&(address.0.to_owned(), address.1)), "{:?}", db.brokers);
    }

    let [db, admin] = [db, admin].map(|member| member.container.as_ref().unwrap());
    assert_eq!(admin.command.as_ref().unwrap(), &["run", "--name", "a b"]);
    assert_eq!((db.needs_kafka, admin.needs_kafka, db.health.as_ref().unwrap().interval.as_secs()), (false, true, 90));
    assert_eq!(Vec::from_iter(db.binds.iter().map(|bind| bind.source.to_str().unwrap())), ["init", "../shared"]);
    assert_eq!(compose.topics, [("orders".to_owned(), 6)]);
    for part in [
        "ulimits of db",
        "healthcheck and deploy.resources of admin",
        "do not run: debug and ui.",
        "its topics: orders.",
    ] {
        assert!(notes(&compose).contains(part), "{part}: {}", notes(&compose));
    }

    let selected = read(SHOP, &["migrate", "debug"], &[]).unwrap().0;
    assert_eq!(
        LeanSet::from_iter(selected.iter().map(|member| member.name.as_str())),
        LeanSet::from_iter(["db", "debug", "migrate"])
    );
}

#[test]
fn an_unsupported_file_is_refused_with_the_service_and_the_remedy() {
    for (services, why) in [
        ("", "no service to run besides Kafka"),
        (
            "  a: { image: x, volumes: ['v:/v'] }\n  b: { image: x, volumes: ['v:/v:ro'] }",
            "`a`: it shares the volume `v` with b",
        ),
        ("  a: { image: x, scale: 2, volumes: ['v:/v'] }", "with its replicas"),
        ("  a: { image: x, scale: 17 }", "select some with --service"),
        ("  a: { extends: b }", "`a`: `extends` is not supported; use the output of `docker compose config`"),
        ("  a: { image: x, network_mode: 'service:kafka' }", "connect by name"),
        ("  a: { image: x, volumes: ['/var/run/docker.sock:/s'] }", "socket of Docker"),
        ("  a: { image: x, depends_on: [b] }", "`a`: `depends_on`: unknown service `b`"),
        ("  a: { image: x, depends_on: [a] }", "`depends_on` has a circle"),
        ("  a: { image: x, env_file: no.env }", "`a`: no.env: entity not found"),
        ("  a: { image: x, env_file: bad.env }", "bad.env: line 2: a quote is not closed"),
        ("  a: { image: '-o hunter2' }", "not the name of an image"),
        ("  a: { image: x, command: \"run 'hunter2\" }", "unclosed quote"),
        (
            "  a: { image: x, environment: { A: '${NONE:?hunter2}' } }",
            "a: environment: A: the variable NONE is required",
        ),
        ("  a: { image: x, environment: { A: 'hunter2${' } }", "has no `}`"),
        ("  a: { image: x, secrets: [key] }", "`key` in `secrets` has no `file`"),
        ("  a: { image: x, ports: [http] }", "`ports` is invalid"),
        ("  a: {}", "neither `image` nor `build`"),
        ("  a: 5", "expected a table"),
        ("  a.b: { image: x }\n  a-b: { image: x }", "both run on the host `a-b`"),
        ("include: [other.yaml]", "`include` is not supported"),
    ] {
        let error = read(&[KAFKA, services].concat(), &[], &[("bad.env", "A=1\nB='hunter2")]).err().unwrap_or_default();
        assert!(error.contains(why) && !error.contains("hunter2"), "{why}: {error}");
    }
    assert!(read("services: { a: { image: x } }", &[], &[]).err().unwrap().contains("no service is a Kafka broker"));
}

#[test]
fn a_file_that_another_one_overrides_is_refused() {
    let text = [KAFKA, "  app: { build: . }\n"].concat();
    for name in ["compose.override.yaml", "compose.override.yml"] {
        let why = read(&text, &[], &[(name, "services: {}")]).err().unwrap();
        assert!(why.contains(&format!("{name} overrides this file")), "{why}");
    }
}
