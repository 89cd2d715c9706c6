use super::*;
use proptest::prelude::*;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// A valid scenario, to which each test adds an error.
pub(super) const GOOD: &str = r#"name = "t"
[cluster]
brokers = 3
controllers = 3
racks = ["a", "b"]
[[topic]]
name = "orders"
partitions = 2
[[workload]]
produce = { topic = "orders" }
"#;

pub(super) fn errors_of(text: &str) -> Diagnostics {
    match parse("scenario.toml", text) {
        Ok(scenario) => panic!("expected an error in:\n{text}\nbut it reads as {scenario:?}"),
        Err(errors) => errors,
    }
}

/// The errors of the valid scenario with text added before and after it.
fn with(before: &str, after: &str) -> String {
    errors_of(&format!("{before}{GOOD}{after}")).render(false)
}

macro_rules! golden {
    ($($name:ident: $before:expr, $after:expr;)*) => {
        $(#[test]
        fn $name() {
            insta::assert_snapshot!(with($before, $after));
        })*
    };
}

golden! {
    an_unknown_key_at_the_top: "qestion = \"?\"\n", "";
    an_unknown_section: "", "[clutser]\nbrokers = 1\n";
    an_unknown_field_of_an_action: "", "[[step]]\nat = \"1s\"\ncrash = { node = \"broker-1\", dwon = \"3s\" }\n";
    an_unknown_action: "", "[[step]]\nat = \"1s\"\ncrahs = { node = \"broker-1\" }\n";
    an_unknown_topic: "", "[[workload]]\nconsume = { topic = \"oders\" }\n";
    an_unknown_partition: "", "[[step]]\nwhen = \"orders-2.acked >= 100\"\ncrash = { node = \"leader(orders-5)\" }\n";
    an_unknown_role: "", "[[step]]\nat = \"1s\"\ncrash = { node = \"leeder(orders-0)\" }\n";
    an_unknown_node: "", "[[step]]\nat = \"1s\"\npartition = { groups = [[\"broker-4\", \"controller-9\"], [\"rest\"]] }\n";
    an_unknown_rack: "", "[[step]]\nat = \"1s\"\npower-loss = { node = \"rack(c)\" }\n";
    an_unknown_mark: "", "[expect]\nmarks = [\"leader-elected\", \"isr-shrnk\"]\n";
    conditions_that_cannot_be_checked: "", "[expect]\nby = { \"soon\" = \"orders-0.acked >= 1\", \"61s\" = \"orders-0.hw >= 1\", \"4s\" = \"orders-7.hw >= 1\", \"5s\" = \"orders-0.leo >= 1\", \"5000ms\" = \"controller.epoch >= 1\", \"6s\" = 500 }\n";
    an_unknown_gauge: "", "[[step]]\nwhen = \"orders-0.akced >= 1\"\nheal = {}\n";
    a_follower_that_cannot_exist: "", "[[step]]\nat = \"1s\"\npause = { node = \"follower(orders-0, 3)\", for = \"1s\" }\n";
    a_duration_without_a_unit: "", "[run]\nduration = \"60\"\n";
    a_range_that_runs_backwards: "", "[network]\nlatency = \"5ms..1ms\"\n";
    a_value_of_the_wrong_kind: "", "[[workload]]\nproduce = { topic = \"orders\", rate = 100, clients = \"three\", idempotence = \"yes\" }\n";
    a_number_out_of_range: "", "[[workload]]\nproduce = { topic = \"orders\", clients = 0 }\n";
    a_step_without_a_trigger_and_one_with_two: "", "[[step]]\nheal = {}\n[[step]]\nat = \"1s\"\nwhen = \"controller.epoch >= 2\"\ncheck = {}\n";
    a_step_with_two_actions: "", "[[step]]\nat = \"1s\"\nheal = {}\ncheck = {}\n";
    a_step_without_an_action: "", "[[step]]\nat = \"1s\"\n";
    a_step_after_the_end: "", "[[step]]\nat = \"61s\"\nheal = {}\n";
    a_partition_of_two_forms: "", "[[step]]\nat = \"1s\"\npartition = { groups = [[\"all\"], [\"rest\"]], from = \"broker-1\" }\n";
    a_nemesis_that_never_fires: "", "[[nemesis]]\ncrash = { nodes = \"any broker\", every = \"2m\", down = \"1s\" }\n";
    a_nemesis_without_its_fields: "", "[[nemesis]]\ncrash = { node = \"any broker\" }\n";
    a_transfer_with_one_account_and_no_topic: "", "[[workload]]\ntransfer = { accounts = 1 }\n";
    a_list_append_without_topics: "", "[[workload]]\nlist-append = { topics = [] }\n";
    a_workload_of_two_kinds: "", "[[workload]]\nadmin-churn = {}\nproduce = { topic = \"orders\" }\n";
    a_churn_of_no_topics: "", "[[workload]]\nadmin-churn = { topic = \"orders\", topics = 0, rate = 5 }\n";
    a_churn_that_would_delete_a_topic: "", "[[topic]]\nname = \"churn-1\"\n[[workload]]\nadmin-churn = {}\n";
    idempotence_without_all_acks: "", "[[workload]]\nproduce = { topic = \"orders\", acks = \"1\", idempotence = true }\n";
    a_group_without_members: "", "[[step]]\nwhen = \"group(billing).generation >= 2\"\nheal = {}\n";
    one_table_instead_of_a_list: "", "[step]\nat = \"1s\"\nheal = {}\n";
    invalid_toml_on_one_line_and_an_error_on_another: "question = \"what\n", "[run]\nduratoin = \"5s\"\n";
    a_duplicate_key: "name = \"again\"\n", "";
}

#[test]
fn kafka_keys_are_checked_by_name_type_and_range() {
    let text = r#"name = "t"
[cluster]
config = { "min.insync.replica" = 2, "num.io.threads" = 0, "retention.ms" = 5, "node.id" = 7, "auto.create.topics.enable" = "maybe" }
[[topic]]
name = "orders"
config = { "cleanup.policy" = "compct", "min.cleanable.dirty.ratio" = 1.5, "log.flush.interval.messages" = 1, "max.message.bytes" = 99999999999 }
[[topic]]
name = "other"
config = { min.insync.replicas = 2, "min.insync.replicas" = 3, flush.mesages = 1 }
"#;
    insta::assert_snapshot!(errors_of(text).render(false));
}

#[test]
fn replicas_must_fit_the_cluster() {
    let text = r#"name = "t"
[cluster]
brokers = 2
config = { "min.insync.replicas" = 2 }
[[topic]]
name = "a"
replication-factor = 3
[[topic]]
name = "b"
[[topic]]
name = "c"
replication-factor = 1
[[topic]]
name = "d"
replication-factor = 2
config = { "min.insync.replicas" = 3 }
[[topic]]
name = "d"
replication-factor = 2
"#;
    insta::assert_snapshot!(errors_of(text).render(false));
}

#[test]
fn kafka_keys_need_no_quotes() {
    let text = |config: &str| format!("name = 't'\n[cluster.config]\n{config}");
    let read = |config| text(config).parse::<Scenario>().unwrap();
    assert_eq!(
        read(
            "log.roll.ms = ' 5 '\nlog.cleanup.policy = ['compact', 'delete']\nlistener.name.a.num.network.threads = 1"
        ),
        read("'log.roll.ms' = '5'\n'log.cleanup.policy' = 'compact,delete'\n'listener.name.a.num.network.threads' = 1")
    );
    let refused = "authorizer.class.name = 'x'";
    let errors = check_supported("t", &text(refused), &read(refused)).unwrap_err();
    assert_eq!(errors.line_and_column(&errors.errors[0]), Some((3, 18)));
}

#[test]
fn an_empty_file_has_no_name() {
    insta::assert_snapshot!(errors_of("").render(false));
}

#[test]
fn a_file_that_is_not_text_is_an_ordinary_error() {
    let errors = parse_bytes("noise.toml", b"name = \"t\"\n\xff\xfe").unwrap_err();
    insta::assert_snapshot!(errors.render(false));
}

#[test]
fn a_file_that_is_too_long_is_not_read() {
    let errors = parse("long.toml", &"#".repeat(MAX_FILE_BYTES + 1)).unwrap_err();
    assert_eq!(errors.errors.len(), 1);
    assert!(errors.to_string().contains("16777217 bytes"), "{errors}");
}

#[test]
fn a_hostile_file_costs_no_more_than_its_size() {
    let files = [
        (0..100_000).map(|n| format!("k{n}=1\n")).collect::<String>(),
        format!("name = \"t\"\n[[step]]\n{}", (0..100_000).map(|n| format!("k{n}=1\n")).collect::<String>()),
        "[[step]]\n".repeat(100_000),
        (0..40_000).map(|n| format!("[[topic]]\nname=\"a{n}\"\n")).collect::<String>(),
        "= = =\n".repeat(150_000),
        "[".repeat(1 << 20),
        format!("a = {}", "[".repeat(1 << 19)),
        format!("a = \"{}\"", "x".repeat(1 << 19)),
        format!("{} = 1", "x".repeat(1 << 19)),
    ];
    for text in files {
        let errors = errors_of(&text);
        assert!(errors.errors.len() <= 2000, "{}", errors.errors.len());
        assert!(errors.render(false).len() < 1 << 20, "{}", errors.render(false).len());
    }
}

#[test]
fn colour_adds_nothing_but_escape_sequences() {
    let errors = errors_of(&format!("qestion = 1\n{GOOD}"));
    let coloured = errors.render(true);
    assert!(coloured.contains("\u{1b}["));
    let mut plain = String::new();
    let mut rest = coloured.as_str();
    while let Some((before, after)) = rest.split_once('\u{1b}') {
        plain.push_str(before);
        rest = after.split_once('m').map_or("", |(_, rest)| rest);
    }
    plain.push_str(rest);
    assert_eq!(plain, errors.render(false));
}

#[test]
fn an_error_has_a_line_and_a_column() {
    let errors = errors_of(&format!("{GOOD}\n[[step]]\nat = \"1s\"\ncrash = {{ node = \"broker-7\" }}\n"));
    assert_eq!(errors.line_and_column(&errors.errors[0]), Some((14, 18)));
}

#[test]
fn a_step_that_cannot_run_is_reported_with_its_position() {
    let text = format!(
        "{GOOD}[[workload]]\nconsume = {{ topic = \"orders\", group = \"billing\", protocol = \"consumer\" }}\n[[step]]\nat = \"1s\"\nheal = {{}}\n\
         [[step]]\nat = \"2s\"\nelect-leader = {{ partition = \"__cluster_metadata-0\" }}\n"
    );
    let scenario = parse("scenario.toml", &text).unwrap_or_else(|errors| panic!("{errors}"));
    insta::assert_snapshot!(check_supported("scenario.toml", &text, &scenario).unwrap_err().render(false));
}

#[test]
fn every_action_of_the_table_has_a_reader() {
    // An unknown argument is reported only if the reader knows the action.
    for action in ACTIONS {
        let word = action.word;
        let errors = errors_of(&format!("{GOOD}[[step]]\nat = \"1s\"\n{word} = {{ nonsense = 1 }}\n")).to_string();
        assert!(errors.contains(&format!("unknown key `nonsense` in `{word}`")), "{word}: {errors}");
        let errors = errors_of(&format!("{GOOD}[[nemesis]]\n{word} = {{ nonsense = 1 }}\n")).to_string();
        assert_eq!(errors.contains(&format!("unknown key `nonsense` in `{word}` of a nemesis")), action.in_nemesis);
    }
}

/// Every action in every form, and every nemesis.
const EVERYTHING: &str = include_str!("everything.toml");

#[test]
fn a_scenario_reads_back_what_it_writes() {
    let everything = parse("everything.toml", EVERYTHING).unwrap_or_else(|errors| panic!("{errors}"));
    let used: BTreeSet<&str> = everything.steps.iter().map(|step| step.action.word()).collect();
    assert_eq!(used, ACTIONS.iter().map(|action| action.word).collect(), "everything.toml has every action");
    let drawn: BTreeSet<&str> = everything.nemesis.iter().map(|rule| rule.pool().word).collect();
    let in_nemesis = ACTIONS.iter().filter(|action| action.in_nemesis).map(|action| action.word);
    assert_eq!(drawn, in_nemesis.collect(), "everything.toml has every nemesis");
    let mut scenarios = vec![everything, parse("t", &new_template("own")).unwrap_or_else(|errors| panic!("{errors}"))];
    scenarios.extend(list_catalog().iter().filter_map(|entry| find(&entry.name)).map(|loaded| loaded.scenario));
    for scenario in scenarios {
        let text = scenario.to_toml();
        let again = parse("written.toml", &text).unwrap_or_else(|errors| panic!("{errors}\n{text}"));
        assert_eq!(again, scenario, "{text}");
        assert_eq!(again.to_toml(), text);
    }
}

#[test]
fn a_written_scenario_looks_like_a_scenario() {
    insta::assert_snapshot!(find("leader-crash").expect("in the catalog").scenario.to_toml());
}

pub(super) fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("two folders up").to_path_buf()
}

fn toml_files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            toml_files(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "toml") {
            found.push(path);
        }
    }
}

#[test]
fn the_catalog_has_every_file_of_its_folder() {
    let mut files = Vec::new();
    toml_files(&repository().join("scenarios/catalog"), &mut files);
    files.retain(|path| !path.starts_with(repository().join("scenarios/catalog/release")));
    let relative =
        |path: &PathBuf| path.strip_prefix(repository()).expect("inside").to_string_lossy().replace('\\', "/");
    let on_disk: BTreeSet<String> = files.iter().map(relative).collect();
    let listed: BTreeSet<String> = list_catalog().into_iter().map(|entry| entry.path).collect();
    assert_eq!(listed, on_disk, "each scenario must be directly in a folder of scenarios/catalog");
    assert!(listed.len() >= 20);
}

#[test]
fn every_scenario_of_the_catalog_can_run_and_has_a_question() {
    let entries = list_catalog();
    let names: BTreeSet<&String> = entries.iter().map(|entry| &entry.name).collect();
    assert_eq!(names.len(), entries.len(), "each name once");
    for entry in &entries {
        let loaded = find(&entry.name).unwrap_or_else(|| panic!("the file of {} has another name", entry.name));
        assert!(entry.question.ends_with('?'), "{}", entry.name);
        assert!(!entry.tags.is_empty(), "{}", entry.name);
        assert!(loaded.text.starts_with("# "), "{} begins with its story", entry.name);
        check_supported(&loaded.file, &loaded.text, &loaded.scenario).unwrap_or_else(|errors| panic!("{errors}"));
    }
    assert_eq!(nearest_name("leadr-crash"), Some("leader-crash"));
    assert_eq!(find("no-such-scenario"), None);
}

#[test]
fn a_file_is_checked_as_a_whole() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("own.toml");
    std::fs::write(&path, new_template("own")).expect("written");
    assert_eq!(check(&path).unwrap_or_else(|errors| panic!("{errors}")).scenario.name, "own");
    let utf16 =
        format!("\u{feff}{}", new_template("own")).encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    std::fs::write(&path, utf16).expect("written");
    assert_eq!(check(&path).unwrap_or_else(|errors| panic!("{errors}")).text, new_template("own"));
    std::fs::write(&path, [0, 159, 146, 150]).expect("written");
    assert!(check(&path).unwrap_err().to_string().contains("line 1 contains NUL bytes"));
    assert!(check(&folder.path().join("absent.toml")).unwrap_err().to_string().contains("cannot read the file"));
}

#[test]
fn a_duration_that_is_too_long_gets_the_range_of_its_field() {
    for (field, help) in [
        ("timestamp-age = '2h'", "choose 1ms to 60s"),
        ("timestamp-age = '30d'", "choose 1ms to 60s"),
        ("delivery-timeout = '11d'", "choose 100ms to 864000s"),
    ] {
        let errors = with("", &format!("[[workload]]\nproduce = {{ topic = 'orders', {field} }}\n"));
        assert!(errors.contains(help), "{errors}");
    }
}

#[test]
fn every_example_of_the_page_about_scenario_files_is_valid() {
    let page = std::fs::read_to_string(repository().join("docs/SCENARIO-FILES.md")).expect("the page");
    let mut whole = 0;
    for (index, block) in page.split("```toml\n").skip(1).enumerate() {
        let example = block.split("```").next().expect("an end");
        // An example that is only part of a scenario gets the rest.
        let text = if example.starts_with("name") || example.starts_with('#') {
            whole += 1;
            example.to_string()
        } else {
            format!(
                "name = \"t\"\n[cluster]\nracks = [\"a\", \"b\", \"c\"]\n[[topic]]\nname = \"orders\"\npartitions = 4\n{example}"
            )
        };
        parse(&format!("example {}", index + 1), &text).unwrap_or_else(|errors| panic!("{errors}"));
    }
    assert!(whole >= 1, "the page has a whole example");
}

/// A file of the catalog with a piece taken out, doubled or replaced.
fn mutated() -> impl Strategy<Value = String> {
    let texts: Vec<String> = list_catalog()
        .iter()
        .filter_map(|entry| find(&entry.name))
        .map(|loaded| loaded.text)
        .chain([EVERYTHING.to_string(), new_template("own")])
        .collect();
    let change = (any::<prop::sample::Index>(), 0usize..12, "[\\PC\\n]{0,6}|\"|\\[\\[|\\}|= |-9|1e999|1979-05-27");
    (prop::sample::select(texts), prop::collection::vec(change, 1..5)).prop_map(|(text, changes)| {
        let mut characters: Vec<char> = text.chars().collect();
        for (at, length, replacement) in changes {
            let start = at.index(characters.len().max(1));
            let end = (start + length).min(characters.len());
            characters.splice(start.min(end)..end, replacement.chars());
        }
        characters.into_iter().collect()
    })
}

proptest! {
    #[test]
    fn no_bytes_make_the_reader_panic(bytes in prop::collection::vec(any::<u8>(), 0..600)) {
        if let Err(errors) = parse_bytes("noise", &bytes) {
            prop_assert!(!errors.errors.is_empty());
            let _ = errors.render(true);
        }
    }

    #[test]
    fn no_text_makes_the_reader_panic(text in "[\\PC\\n\\[\\]{}=\".#-]{0,300}") {
        if let Err(errors) = parse("noise", &text) {
            prop_assert!(!errors.errors.is_empty());
            let _ = errors.render(false);
        }
    }

    #[test]
    fn a_changed_scenario_is_rejected_with_a_position_or_reads_back_what_it_writes(text in mutated()) {
        match parse("changed", &text) {
            Err(errors) => {
                prop_assert!(!errors.errors.is_empty());
                for error in &errors.errors {
                    prop_assert!(errors.line_and_column(error).is_some(), "{:?}", error);
                }
                prop_assert!(errors.render(false).contains("changed:"));
            }
            Ok(scenario) => {
                let again = parse("written", &scenario.to_toml());
                prop_assert_eq!(again.as_ref(), Ok(&scenario), "{}", scenario.to_toml());
            }
        }
    }
}

#[test]
fn a_feature_is_required_only_if_the_file_names_it_also_after_the_file_was_stored() {
    for (fields, wanted) in [
        ("", (None, None)),
        ("eligible-leaders = true, transaction-version = 2", (Some(true), Some(2))),
        ("eligible-leaders = false, transaction-version = 0", (Some(false), Some(0))),
    ] {
        let scenario: Scenario = format!("name = 'a'\ncluster = {{ {fields} }}").parse().unwrap();
        let stored = scenario.to_toml().parse::<Scenario>().unwrap().cluster;
        assert_eq!((stored.wants_eligible_leaders(), stored.wanted_transaction_version()), wanted);
    }
}
