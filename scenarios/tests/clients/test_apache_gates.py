"""Upgrades of Apache Kafka, and campaigns that are compared with a baseline."""

import os
import subprocess

import pytest
from false_alarms import assert_no_false_alarm
from trials import FINDINGS, NEWEST, ROOT, trial

ONE_NODE = """
name = "one-node"
defaults = "short"
cluster = { brokers = 1, controllers = 0 }
topic = [{ name = "t", replication-factor = 1 }]
workload = [{ produce = { topic = "t", rate = "2/s" } }]
run = { duration = "30s" }
"""


def scenario(folder, *actions):
    steps = "".join(f'[[step]]\nat = "{second}s"\n{action}\n' for second, action in enumerate(actions, 1))
    (folder / "one.toml").write_text(ONE_NODE + steps)
    return "one.toml"


def test_a_node_is_upgraded_and_rolled_back(tmp_path):
    file = scenario(tmp_path, 'upgrade = { node = "broker-1" }', 'rollback = { node = "broker-1" }')
    code, report, _ = trial(tmp_path, "run", file, "--seed", 1, "--kafka", NEWEST, "--upgrade-to", NEWEST, "--out", "run")
    assert (code, report["kafka"]["upgrade_to"]) == (0, NEWEST), (report["reasons"], report["violations"])
    assert (tmp_path / "run" / "kafka.log").read_text().count("Kafka Server started") == 3


@pytest.mark.long
@pytest.mark.parametrize(("newer", "checks"), [("4.2.0", {"client-progress", "transaction-timeout"}), (NEWEST, set())])
def test_only_the_release_with_the_fix_completes_transactions_beside_an_old_broker(tmp_path, newer, checks):
    # The file describes the whole cluster, so it repeats the scenario's settings.
    settings = "default.replication.factor=3\nmin.insync.replicas=2\nleader.imbalance.check.interval.seconds=2\n"
    (tmp_path / "server.properties").write_text(f"node.id=1\n{settings}log.message.downconversion.enable=false\n")
    flags = ["--kafka", "3.9.1", "--upgrade-to", newer, "--config", "server.properties", "--no-files"]
    code, report, printed = trial(tmp_path, "run", "rolling-upgrade", "--seed", 1, *flags)
    assert (code, {violation["check"] for violation in report["violations"]}) == (10 if checks else 0, checks)
    assert "has dropped these settings: log.message.downconversion.enable" in printed
    assert report["kafka"]["known_bug"] == ("KAFKA-20322" if checks else None)
    assert bool(report["kafka"]["busy_threads"]) == bool(checks)


@pytest.mark.long
@pytest.mark.parametrize(("versions", "code", "text"), [
    ((NEWEST, "3.9.1"), 2, "to test the way back"),
    (("3.9.1", NEWEST), 14, "a rollback after `upgrade-features`"),
])
def test_a_forbidden_downgrade_is_refused(tmp_path, versions, code, text):
    file = scenario(tmp_path, "upgrade-features = {}", 'rollback = { node = "broker-1" }')
    words = [os.environ["TRIAL"], "run", file, "--cold-jvm", "--kafka", versions[0], "--upgrade-to", versions[1]]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == code and text in done.stderr, done.stderr


@pytest.mark.long
@pytest.mark.parametrize(("baseline", "code", "standing"), [("3.9.1", 10, "new"), (NEWEST, 0, "old")])
def test_a_regression_is_new_only_against_a_release_without_it(tmp_path, baseline, code, standing):
    flags = ["--runs", 1, "--kafka", NEWEST, "--baseline", baseline, "--no-shrink", "--out", "shards"]
    for words in ["explore", FINDINGS / "recovery-deletes-segments.toml", *flags], ["merge", "shards"]:
        found, report, _ = trial(tmp_path, *words)
        kinds = {kind["kind"]: kind["standing"] for kind in report["kinds"]}
        assert (found, kinds["known: recovery-deletes-segments"]) == (code, standing), report["kinds"]


@pytest.mark.long
@pytest.mark.parametrize("file", sorted(ROOT.glob("scenarios/tests/apache/upgrades/*.toml")), ids=lambda file: file.stem)
def test_a_drawn_upgrade_raises_no_false_alarm(tmp_path, file):
    assert_no_false_alarm(tmp_path, file.stem, file, "--upgrade-to", NEWEST, release="3.9.1")


def test_equal_bytecode_passes_without_a_run(tmp_path):
    code, report, _ = trial(tmp_path, "verify", "--kafka", NEWEST, "--baseline", NEWEST)
    assert (code, report["verdict"], report["campaign"]["runs"]) == (0, "pass", 0)


@pytest.mark.long
def test_a_delay_at_a_map_shows_a_race_and_a_wrong_site_is_refused(tmp_path):
    file = ROOT / "scenarios/tests/inputs/KAFKA-19857.toml"
    code, report, _ = trial(tmp_path, "explore", file, "--kafka", "4.0.0", "--runs", 30, "--fail-fast", "--no-shrink")
    assert code == 10 and "IllegalStateException" in report["failures"][0]["check"]

    (tmp_path / "wrong.toml").write_text(file.read_text().replace(":89", ":88"))
    words = [os.environ["TRIAL"], "run", "wrong.toml", "--kafka", "4.0.0"]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 14 and "CoordinatorExecutorImpl:89" in done.stderr, done.stderr
