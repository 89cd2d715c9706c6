"""Mutants of Apache Kafka, and crashes at changed lines."""

import pytest
from trials import NEWEST, trial

pytestmark = pytest.mark.long

NO_TIMEOUT = "TransactionStateManager.scala:140:1:jumps"
NO_BACKOFF = "KafkaRaftClient.java:2875:1:stays"
LATE_OFFSET = "Partition.scala:1456:2:jumps"


def mutants(folder, *words):
    code, report, printed = trial(folder, "mutants", *words, "--kafka", NEWEST, "--out", "results")
    assert code == 0, printed
    return report


def run(folder, scenario, *flags, seed=1):
    return trial(folder, "run", scenario, "--seed", seed, "--kafka", NEWEST, "--no-files", *flags)[:2]


@pytest.mark.long
def test_a_mutant_is_rejected_by_a_scenario_that_passes_without_it(tmp_path):
    report = mutants(tmp_path, "dense-producer-stays-down", "--mutant", NO_TIMEOUT)
    [scenario], [mutant] = report["scenarios"], report["mutants"]
    assert scenario["problem"] is None
    assert (mutant["result"], mutant["witness"]["check"]) == ("rejected", "transaction-timeout")


@pytest.mark.long
def test_shards_test_different_mutants_and_a_merge_has_all_results(tmp_path):
    words = ["dense-recovery", "--class", "LeaderEpochFileCache", "--sample", 2, "--per-mutant", 1]
    tested = []
    for shard in range(2):
        report = mutants(tmp_path, *words, "--shard", f"{shard}/2")
        [own] = [mutant for mutant in report["mutants"] if mutant["result"]]
        tested.append(own)
        code, merged, printed = trial(tmp_path, "merge", "results")
        assert code == [11, 0][shard], printed
    assert merged["mutants"] in (tested, tested[::-1])

    stored = {file: file.read_bytes() for file in (tmp_path / "results").iterdir()}
    assert mutants(tmp_path, *words, "--shard", "1/2") == report
    assert all(file.read_bytes() == content for file, content in stored.items())
    assert 0 < merged["both_ways"] < merged["conditions"]
    assert all(branch["name"].startswith("LeaderEpochFileCache.java:") for branch in merged["never_taken"])


@pytest.mark.long
def test_a_mutant_that_spins_ends_with_a_verdict(tmp_path):
    code, report = run(tmp_path, "dense-voters-change", "--mutant", NO_BACKOFF)
    assert (code, report["verdict"]) == (11, "inconclusive")
    assert "busy loop" in str(report["reasons"])


@pytest.mark.long
def test_a_node_crashes_where_the_mutant_acts(tmp_path):
    _, report = run(tmp_path, "dense-queries", "--mutant", "UnifiedLog.java:2676:1:jumps", "--crash-at-change", 2)
    assert any(fault["kind"] == "crash" and "UnifiedLog.java:2676" in fault["target"] for fault in report["faults"])


@pytest.mark.long
def test_a_quick_storm_checks_progress_and_finds_an_early_answer_of_a_new_leader(tmp_path):
    code, report = run(tmp_path, "dense-quick-storm", "--mutant", "none")
    [progress] = [check for check in report["checks"] if check["id"] == "client-progress"]
    assert code == 0 and progress["opportunities"] > 0

    # About one seed in six asks a new leader at the right moment.
    runs = (run(tmp_path, "dense-quick-storm", "--mutant", LATE_OFFSET, seed=seed) for seed in range(1, 61))
    report = next(report for code, report in runs if code == 10)
    assert report["violations"][0]["check"] == "log-answers"
