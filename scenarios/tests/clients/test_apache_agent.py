"""The Java agent: its probes, its delays, and the changed methods."""

import glob
import os
import pathlib
import shutil
import subprocess

import pytest
from testbed import KAFKA_LIBS
from trials import NEWEST, PROGRAMS, long, rate, trial

ONE_BROKER = """name = "one"
defaults = "short"
cluster = { brokers = 1, controllers = 0 }
topic = [{ name = "t", replication-factor = 1 }]
workload = [{ produce = { topic = "t", rate = "5/s" } }, { consume = { topic = "t", group = "g" } }]
run = { duration = "6s" }
"""
DELAYS = 'step = [{ at = "4s", delay-threads = { node = "broker-1", delays = "5ms" } }]\n'


def run_one(folder, release, *flags, steps="", seed=1, **variables):
    (folder / "one.toml").write_text(ONE_BROKER + steps)
    return trial(folder, "run", "one.toml", "--seed", seed, "--kafka", release, "--no-files", *flags, **variables)


def turned_off(report):
    return {check["id"]: check["turned_off"] for check in report["checks"] if check.get("turned_off")}


@pytest.fixture(scope="module")
def races(tmp_path_factory):
    classes = tmp_path_factory.mktemp("classes")
    subprocess.run(["javac", "-d", classes, PROGRAMS / "Races.java"], check=True)
    return ["java", "-cp", classes, "Races"]


@pytest.mark.parametrize("seeds", [1, long(4), rate(30)])
def test_a_seed_with_delays_repeats_and_few_checks_are_off(tmp_path, seeds):
    for seed in range(1, seeds + 1):
        (code, first, _), (_, second, _) = (run_one(tmp_path, NEWEST, steps=DELAYS, seed=seed) for _ in range(2))
        assert (code, first["fingerprint"]) == (0, second["fingerprint"]), (seed, first["reasons"], first["violations"])

    judged = {check["id"] for check in first["checks"] if check["opportunities"]}
    assert {"commit-progress", "answer-in-time", "high-watermark-monotone", "offset-answers", "no-deadlock"} <= judged
    assert 0 < len(turned_off(first)) <= 14, turned_off(first)


def test_kafka_gets_each_key_and_does_not_depend_on_unrelated_system_files(tmp_path: pathlib.Path) -> None:
    scenario = ONE_BROKER.replace("controllers = 0", "controllers = 0, config = { 'num.io.threads' = 4 }")
    (tmp_path / "one.toml").write_text(scenario)
    code, _, printed = trial(tmp_path, "run", "one.toml", "--seed", 1, "--kafka", NEWEST, "--no-files")
    assert code == 0 and "no effect" not in printed and "cold JVM" not in printed, printed

    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache")
    image = max(cache.glob("kafka-trial/kafka/images/*.image"), key=os.path.getmtime)
    inputs = image.with_suffix(".json").read_text()
    assert [name for name in ["libjvm.so", "/etc/ld.so.cache", "/etc/hosts"] if name in inputs] == ["libjvm.so"]


@pytest.mark.long
@pytest.mark.parametrize(("release", "missing"), [
    ("3.9.1", "group-coordinator quorum cleaner replica-state offset-commit loaded-groups loaded-transactions"),
    ("4.0.0", "cleaner replica-state loaded-transactions"),
])
def test_a_probe_without_a_target_turns_its_checks_off_by_name(tmp_path, release, missing):
    code, report, _ = run_one(tmp_path, release, "--cold-jvm")
    assert (code, report["kafka"]["missing_probes"]) == (0, missing.split()), report["violations"]
    for check, probe in [("quorum-roles", "quorum"), ("cleaned-records", "cleaner"), ("node-state", "replica-state")]:
        assert turned_off(report).get(check) == (f"the probe `{probe}` found no target" if probe in missing else None)
    assert "commit-progress" not in turned_off(report)


@pytest.mark.long
def test_a_run_without_maven_is_refused_unless_it_turns_the_agent_off(tmp_path):
    (tmp_path / "java").symlink_to(shutil.which("java"))
    bare = {"PATH": str(tmp_path), "XDG_CACHE_HOME": str(tmp_path)}
    with pytest.raises(AssertionError, match=r"needs Maven.*add --no-agent"):
        run_one(tmp_path, KAFKA_LIBS, "--cold-jvm", **bare)

    code, report, _ = run_one(tmp_path, KAFKA_LIBS, "--cold-jvm", "--no-agent", **bare)
    assert (code, report["kafka"]["agent"]) == (0, False)
    assert "--no-agent" in report["reproduce"] and "commit-progress" in turned_off(report)


@pytest.mark.long
def test_a_campaign_lists_the_changed_methods_that_no_run_executed(tmp_path):
    main = "public static void main(String[] arguments) { Kafka$.MODULE$.main(arguments.clone()); }"
    (tmp_path / "Kafka.java").write_text(f"package kafka; public interface Kafka {{ {main} static void unused() {{ }} }}")
    subprocess.run(["javac", "-proc:none", "-cp", f"{KAFKA_LIBS}/*", "-d", "patch", "Kafka.java"], cwd=tmp_path, check=True)
    (tmp_path / "one.toml").write_text(ONE_BROKER)

    flags = ["--kafka", NEWEST, "--cold-jvm", "--patch", "patch", "--baseline", NEWEST]
    code, report, _ = trial(tmp_path, "explore", "one.toml", "--runs", 1, *flags)
    changes = report["changed_methods"]
    assert (code, changes["count"], changes["not_executed"]) == (0, 2, ["kafka.Kafka.unused()"])


def test_a_deadlock_of_an_application_is_reported_with_its_stacks(tmp_path, races):
    step = 'step = [{ at = "0s", slow-command = { delays = "50ms", one-in = 1 } }]'
    (tmp_path / "slow.toml").write_text(f'name = "slow"\ndefaults = "short"\n{step}\n')
    code, report, _ = trial(tmp_path, "run", "slow.toml", "--seed", 1, "--no-files", "--", *races, "locks")
    [stacks] = [one["evidence"] for one in report["violations"] if one["check"] == "no-deadlock"]
    assert code == 10 and sum(line.startswith("at Races.add:") for line in stacks) == 4, stacks


@pytest.mark.long
def test_a_hunt_finds_a_race_only_with_the_agent_and_names_its_line(tmp_path, races):
    hunt = ["hunt", "--campaign", 1, "--runs", 60, "--jobs", os.cpu_count()]
    _, report, _ = trial(tmp_path, *hunt, "--no-agent", "--", *races, "count")
    assert not report["failures"]

    line = 1 + (PROGRAMS / "Races.java").read_text().split("COUNT.set")[0].count("\n")
    code, report, _ = trial(tmp_path, *hunt, "--", *races, "count")
    assert code == 10 and f"delayed at Races:{line} " in report["failures"][0]["witness"]["faults"], report["failures"]


def test_a_hunt_without_the_agent_says_what_it_has_not_searched(tmp_path, races):
    _, report, _ = trial(tmp_path, "hunt", "--runs", 1, "--no-agent", "--", *races, "count")
    assert [one["kind"] for one in report["assumptions"] if not one["is_minor"]] == ["not-searched"]


@pytest.mark.long
def test_virtual_threads_are_named_as_not_judged(tmp_path):
    source = ["--release", "21", "-d", tmp_path, PROGRAMS / "java21/Virtual.java"]
    compilers = [shutil.which("javac"), *sorted(glob.glob("/usr/lib/jvm/*/bin/javac"))]
    javac = next((javac for javac in compilers if subprocess.run([javac, *source], check=False).returncode == 0), None)
    java = (javac or pytest.skip("virtual threads need a JDK of version 21 or later")).removesuffix("c")
    step = 'step = [{ at = "0s", slow-command = { delays = "20ms", one-in = 1 } }]'
    (tmp_path / "slow.toml").write_text(f'name = "slow"\ndefaults = "short"\n{step}\n')
    for threads in ["virtual", "platform"]:
        _, report, _ = trial(tmp_path, "run", "slow.toml", "--seed", 1, "--no-files", "--", java, "Virtual", threads, "locks")
        assert any("virtual threads" in one["text"] for one in report["assumptions"]) == (threads == "virtual")
