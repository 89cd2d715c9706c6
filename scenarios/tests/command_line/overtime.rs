//! Stuck or slow, and runs that end at their first violation.

use crate::user::User;

/// The deadline of a recovery does not allow for the backoff of followers.
fn user(backoff_seconds: u64) -> User {
    let user = User::new();
    let text = format!(
        "name = 'a'
        defaults = 'short'
        cluster = {{ brokers = 2, controllers = 1, config = {{ 'replica.fetch.backoff.ms' = {backoff_seconds}000 }} }}
        topic = [{{ name = 't', replicas = [[1, 2]] }}]
        workload = [{{ produce = {{ topic = 't', rate = '2/s' }} }}]
        step = [{{ at = '1s', drop-response = {{ api = 'Fetch', node = 'broker-1' }} }}]
        run = {{ duration = '3s', overtime = true }}"
    );
    user.write("a.toml", &text);
    user
}

const RUN: &str = "run a.toml --seed 1 --no-files";

#[test]
fn a_slow_recovery_passes_with_its_time_and_a_stuck_one_fails() {
    let slow = user(400);
    let report = slow.json("run a.toml --seed 1 --out out");
    assert!((390_000..410_000).contains(&report["slow"][0]["took_ms"].as_u64().unwrap()), "{}", report["slow"]);
    crate::schemas::assert_matches("run", &report);
    slow.sees("replay out", 0, &["Slow, but not stuck: the recovery took"]);
    user(4000).sees(RUN, 10, &["did not pass either"]);
}

#[test]
fn a_written_limit_stays_exact_and_a_used_up_budget_is_no_pass() {
    for other in [
        "overtime = false }",
        "overtime = true }\nexpect.converges-within = '200s'",
        "overtime = true, max-work = 90000 }",
    ] {
        let user = user(1000);
        user.edit("a.toml", "overtime = true }", other);
        user.sees(RUN, 10, &[]);
    }
}

#[test]
fn a_slow_client_passes_and_a_later_fault_does_not_excuse_a_stuck_one() {
    let user = User::new();
    for (linger, code, phrase) in [("60s", 0, "the work of a client took 60.0 s"), ("500s", 10, "did not pass either")]
    {
        let text = format!(
            "name = 'a'
            defaults = 'short'
            cluster = {{ brokers = 1, controllers = 1 }}
            topic = [{{ name = 't', replication-factor = 1 }}]
            step = [{{ at = '100s', pause = {{ node = 'broker-1', for = '1s' }} }}]
            run = {{ duration = '102s', overtime = true }}
            [[workload]]
            produce = {{ topic = 't', rate = '6/m', value-bytes = '16', linger = '{linger}', delivery-timeout = '600s' }}"
        );
        user.write("a.toml", &text);
        user.sees(RUN, code, &[phrase]);
    }
}

#[test]
fn fail_fast_ends_a_run_after_its_first_violation() {
    let user = User::new();
    let text = scenarios::file::find("dense-unclean-election").unwrap().text.replace("13s", "300s");
    user.write("a.toml", &text.replace(r#"allowed = "counted""#, r#"allowed = "none""#));
    let report = user.json(RUN);
    assert!(report["verdict"] == "violation" && report["simulated_ms"].as_u64().unwrap() < 30_000, "{report}");
}
