//! What the user has written stays in the verdict, also if it never happens.

use super::{COPIES_ALL, TOPICS, statuses};
use crate::user::{User, printed};

const ONE_BROKER: &str = "name = 'own'\ncluster = { brokers = 1, controllers = 0 }\n\
    topic = [{ name = 'orders', replication-factor = 1 }]\n";
const PRODUCER: &str = "{ produce = { topic = 'orders', rate = '20/s', value-bytes = '2000' } }";
const PAUSE: &str = "pause = { nodes = 'any broker', for = '10ms', every";

fn user_with(rest: &str) -> User {
    let user = User::new();
    user.write("own.toml", &format!("{ONE_BROKER}{rest}"));
    user
}

#[test]
fn the_probes_of_the_runner_are_no_evidence() {
    let user = user_with(&format!("workload = [{PRODUCER}]\nrun.duration = '1s'\nexpect.at-most.lost = 0"));
    let run = user.json("run own.toml --seed 1");
    let cases = |name: &str| {
        let mut all = run["requirements"].as_array().unwrap().iter();
        all.find(|listed| listed["name"] == name).unwrap()["cases"].as_u64().unwrap()
    };
    assert_eq!(cases("lost-write"), cases("workload 1 (produce)"));
    user.sees("run own.toml --seed 1", 0, &[&format!("{} records were acknowledged", cases("lost-write"))]);

    // The broker refuses each record of the workload, but not the small probe.
    let refused = "own.toml --set max.message.bytes=1000";
    user.sees(&format!("explore {refused} --runs 1"), 11, &["no record was acknowledged"]);
    let run = user.json(&format!("run {refused} --seed 1"));
    for name in ["records-acknowledged", "workload 1 (produce)", "lost-write", "lost"] {
        assert_eq!(statuses(&run, name), ["not-checked"], "{name}");
    }
}

#[test]
fn a_nemesis_may_be_idle_only_in_a_scenario_that_says_it_was_generated() {
    // The workload has no transactions, so this fault never hits a request.
    let nemesis = "nemesis = [{ drop-response = { api = 'EndTxn', nodes = 'any broker', every = '500ms' } }]";
    let rest = format!("workload = [{PRODUCER}]\n{nemesis}\nrun = {{ duration = '2s', budget = 'none' }}");
    for name in ["storm-1", "swarm"] {
        let user = user_with(&rest);
        user.edit("own.toml", "'own'", &format!("'{name}'"));
        let idle = ["no fault of nemesis 1 (drop-response) had an effect"];
        user.sees("run own.toml --seed 1 --out run", 11, &idle);
        user.sees("run run/scenario.toml --seed 1 --no-files", 11, &idle);
    }

    let user = user_with(&format!("generated = true\n{rest}"));
    user.sees("run own.toml --seed 1 --no-files", 0, &[]);
    user.write("mine.toml", "name = 'mine'\nextends = 'own.toml'");
    user.sees("run mine.toml --seed 1 --no-files", 11, &[]);
}

#[test]
fn a_coverage_point_that_the_broker_cannot_show_is_refused() {
    for expect in ["marks = ['duplicate-batch']", "by = { '1s' = 'mark(duplicate-batch) <= 0' }"] {
        let user = user_with(&format!("workload = [{PRODUCER}]\nrun.duration = '2s'\nexpect.{expect}"));
        let refusal = ["the coverage point `duplicate-batch` does not work with --derive-facts"];
        user.sees("scenario check own.toml", 0, &[]);
        user.sees("run own.toml --derive-facts", 14, &refusal);
        user.sees("explore own.toml --derive-facts", 14, &refusal);
    }
}

#[test]
fn only_the_expectations_of_a_built_in_scenario_are_waived_in_the_folder_of_a_run() {
    let user = User::new();
    let built_in = scenarios_file::find("lost-produce-response").unwrap();
    user.write("scenario.toml", &built_in.text);
    user.write("copy.toml", &built_in.text);
    user.sees("scenario check scenario.toml --derive-facts", 0, &[]);
    user.sees("scenario check copy.toml --derive-facts", 14, &["`duplicate-batch`"]);
    user.edit("scenario.toml", "marks = [", "marks = ['remote-read', ");
    user.sees("scenario check scenario.toml --derive-facts", 14, &["`remote-read`"]);
}

#[test]
fn a_campaign_needs_each_nemesis_in_one_of_its_runs() {
    let nemeses = |every| format!("nemesis = [{{ {PAUSE} = '100ms' }} }}, {{ {PAUSE} = '{every}' }} }}]");
    let user = user_with(&format!(
        "workload = [{PRODUCER}]\nrun = {{ duration = '2s', budget = 'none' }}\n{}",
        nemeses("1990ms..100s")
    ));
    user.sees("run own.toml --seed 1", 11, &["nemesis 2 (pause) never fired"]);
    user.sees("--format junit run own.toml --seed 1", 11, &["<failure"]);
    user.sees("explore own.toml --runs 2", 11, &["In own, no run has exercised nemesis 2 (pause)."]);

    user.edit("own.toml", "1990ms..100s", "500ms..3500ms");
    user.sees("explore own.toml --runs 8", 0, &["inconclusive"]);
}

#[test]
fn a_nemesis_that_the_budget_never_allows_is_refused() {
    let nemesis = "nemesis = [{ power-loss = { nodes = 'any broker', every = '1s', down = '1s' } }]";
    let user = user_with(nemesis);
    user.sees("scenario check own.toml", 14, &["nemesis 1 (power-loss) can never fire", "`budget = \"none\"`"]);
    user_with(&format!("{nemesis}\nrun.budget = 'none'")).sees("scenario check own.toml", 0, &[]);
}

#[test]
fn a_nemesis_that_reaches_its_limit_is_named() {
    let nemesis = "{ slow-link = { nodes = 'any broker', latency = '2ms', for = '1ms', every = '1ms' } }";
    let user = user_with(&format!("workload = [{PRODUCER}]\nnemesis = [{nemesis}]\nrun.duration = '2s'"));
    user.sees("run own.toml --seed 1", 11, &["nemesis 1 (slow-link) reached its limit of 1,000 faults at 1.0 s"]);
}

#[test]
fn no_option_drops_a_deadline() {
    let deadline = "expect.by.3s = 'orders-0.acked >= 100000'";
    let user = user_with(&format!("workload = [{PRODUCER}]\nrun.duration = '4s'\n{deadline}"));
    user.sees("run own.toml --seed 1", 10, &["expected-by"]);
    user.sees("run own.toml --seed 1 --until 1s", 11, &["the run ended before `by 3s` was checked"]);
    user.sees("explore own.toml --crash-points --runs 1", 2, &["the run fails without a power loss"]);
    if cfg!(all(target_os = "linux", target_arch = "x86_64")) {
        user.sees("run own.toml --seed 1 -- sleep 1", 11, &["`by 3s`"]);
    }
}

#[test]
fn each_name_and_each_tag_must_select_a_scenario() {
    let user = user_with("tags = ['mine']\nrun.duration = '1s'");
    user.sees("explore own.toml --tag mine --runs 1", 0, &[]);
    user.sees("explore own.toml --tag mine,other --runs 1", 4, &["no scenario has such a tag: `other`"]);
    user.sees("explore own.toml tiny.toml --tag mine --runs 2", 4, &["--tag selects nothing of tiny.toml"]);

    let deep = user.0.path().join("all/a/b/c/d/e/f/g");
    std::fs::create_dir_all(&deep).unwrap();
    user.write("all/own.toml", &user.read("own.toml"));
    std::fs::write(deep.join("loses.toml"), user.read("acks-one.toml")).unwrap();
    user.sees("explore all --runs 2 --no-shrink", 10, &[]);
}

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "guests need Linux on x86-64")]
fn a_hunt_needs_each_step_of_its_scenario() {
    for (trigger, code, status) in [("at = '0s'", 0, "held"), ("when = 'controller.epoch >= 9999'", 11, "not-checked")]
    {
        let step = format!("step = [{{ {trigger}, restart = {{ node = 'controller-1' }} }}]");
        let user = crate::guests::user(&step, COPIES_ALL);
        let input = "--feed in --records 20 --check true --waive losses";
        let hunt = format!("--format json hunt one.toml --runs 1 {TOPICS} {input} -- sh app.sh");
        let [json, _] = printed(user.command(&hunt), code);
        assert_eq!(statuses(&json.parse().unwrap(), "one: step 1 (restart)"), [status]);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_result_that_cannot_be_written_gives_exit_code_75() {
    let user = User::new();
    for words in ["--format junit explore tiny.toml --runs 1", "run tiny.toml --no-files", "scenario list"] {
        let mut trial = user.command(words);
        trial.stdout(std::fs::File::create("/dev/full").unwrap());
        assert!(printed(trial, 75)[1].contains("cannot write the standard output: No space left"), "{words}");
    }

    // No run starts, so none prints its report.
    for words in ["run tiny.toml --out /proc/run", "explore tiny.toml --out /proc"] {
        let [report, error] = printed(user.command(words), 75);
        assert!(report.is_empty() && error.starts_with("trial: cannot write /proc"), "{report}{error}");
    }
}
