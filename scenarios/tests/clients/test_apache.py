"""Apache Kafka inside the simulated world: it repeats, and its historic bugs are found."""

import gzip
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from false_alarms import assert_no_false_alarm
from testbed import KAFKA_LIBS, until
from trials import COPIES, EXAMPLES, FINDINGS, NEWEST, long, rate, trial

CASES = EXAMPLES.parent / "tests" / "apache"
# A file there, a release, the exit code, and a text in the output.
VERDICTS = [
    ("share-timeouts", NEWEST, 14, "group.share.min.session.timeout.ms (45000) must not exceed"),
    long("flush-meets-move", "4.0.0", 10, "KAFKA-19571"),
    long("flush-meets-move", NEWEST, 0, "the thread ReplicaAlterLog"),
    long("fetched-is-not-applied", NEWEST, 0, "PASS"),
    long("eligible-leaders-asked", "4.0.0", 0, "PASS"),
    long("eligible-leaders-asked", "4.4.0", 0, "PASS"),
    long("eligible-leaders-asked", "3.9.1", 14, "that feature exists from 4.0 on"),
    long("full-disk-at-recovery", "3.9.1", 0, "PASS"),
    long("full-disk-at-recovery", NEWEST, 10, "recovery-deletes-segments"),
]
# The scenario, the ticket, a release with the bug, and the one that fixed it.
BUGS = [
    ("recreated-while-down", "KAFKA-14616", "3.6.2", "3.7.0"),
    ("quorum-leader-cut-off", "KAFKA-15489", "3.6.2", "3.7.0"),
    ("power-loss-after-deletion", "KAFKA-16541", "3.7.1", "3.8.0"),
    ("crash-at-new-log", "KAFKA-16814", "3.7.0", "3.7.1"),
]
# The findings on the newest release: a scenario, a check, and the bug's name.
SHOWN = [line.split() for line in (EXAMPLES.parent / "catalog/release/known-bugs.txt").read_text().splitlines()]
# With seed 1, these meet another of Kafka's bugs before their own.
WITH_SECOND_BUG = ["unclean-election-slow-copy", "voter-sync-error-then-power-loss"]
# Each needs a rule of the derived facts that our own broker does not exercise.
PASSING = [
    "idle-partitions",
    "revoked-partitions-return",
    "share-leader-crash",
    "static-leader-misses-partitions",
    "truncation-into-a-gap",
    "uncommitted-downgrade",
    "voters-change",
]


def assert_repeats(folder, scenario, seed):
    out = folder / f"{scenario}-{seed}"
    code, first, _ = trial(folder, "run", scenario, "--seed", seed, "--kafka", NEWEST, "--out", out)
    assert code == 0 and first["kafka"]["version"] == NEWEST, (first["verdict"], first["reasons"], first["violations"])
    judged = {check["id"] for check in first["checks"] if check["opportunities"]}
    assert {"ack-rule", "log-matching", "recovered-log", "lost-write"} <= judged, f"only these were judged: {judged}"

    log = (out / "kafka.log").read_text()
    assert "Kafka Server started" in log, "kafka.log lacks the start"
    processes = re.findall(r"Incarnation (\S+) of broker", log)
    assert 1 < len(processes) == len(set(processes)), f"processes have drawn the same id: {processes}"

    code, second, printed = trial(folder, "replay", out, "--kafka", NEWEST)
    assert (code, second["fingerprint"]) == (0, first["fingerprint"]), f"seed {seed}: {printed}"


@pytest.mark.parametrize("seeds", [1, long(4), rate(50)])
def test_the_newest_release_passes_a_power_loss_and_each_seed_repeats(tmp_path, seeds):
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        list(pool.map(lambda seed: assert_repeats(tmp_path, "power-loss-after-deletion", seed), range(1, seeds + 1)))


@pytest.mark.parametrize("release", [NEWEST, long("3.9.1")])
def test_a_run_records_why_a_group_has_waited(tmp_path, release):
    code, report, _ = trial(tmp_path, "run", CASES / "members-go.toml", "--seed", 1, "--kafka", release, "--out", "run")
    assert code == 0, report["violations"]

    facts = gzip.decompress((tmp_path / "run" / "timeline.jsonl.gz").read_bytes()).decode()
    reasons = re.findall(r'"MemberRemoved":\{[^{}]*"reason":("Left"|\{[^}]*\})', facts)
    assert reasons[:2] == ['"Left"', '{"Silent":{"setting":"Session","value":{"secs":6,"nanos":0}'], reasons
    assert re.search(r'"Rejoin"\]\},"lasted":\{"secs":[3-5],[^}]*\},"end":"Removed"', facts), "no wait for the crashed member"
    assert '"awaited":"MoreMembers"' in facts


@pytest.mark.long
@pytest.mark.parametrize(("scenario", "ticket", "faulty", "fixed"), BUGS)
def test_a_historic_bug_fails_on_its_release_and_passes_with_the_fix(tmp_path, scenario, ticket, faulty, fixed):
    code, report, _ = trial(tmp_path, "run", scenario, "--seed", 1, "--kafka", faulty, "--no-files")
    assert (code, report["kafka"]["known_bug"]) == (10, ticket), (faulty, report["verdict"], report["violations"])
    code, report, _ = trial(tmp_path, "run", scenario, "--seed", 1, "--kafka", fixed, "--no-files")
    assert code == 0, (fixed, report["verdict"], report["reasons"], report["violations"])


@pytest.mark.long
@pytest.mark.parametrize(("scenario", "check", "name"), SHOWN, ids=[scenario for scenario, *_ in SHOWN])
def test_a_scenario_shows_its_finding(tmp_path, scenario, check, name):
    code, report, _ = trial(tmp_path, "run", scenario, "--seed", 1, "--kafka", NEWEST, "--no-files")
    failed = {violation["check"] for violation in report["violations"]}
    assert code == 10 and check in failed and f" {name}:" in report["known"], (report["known"], failed)
    assert report["kafka"]["known_bug"] == name or scenario in WITH_SECOND_BUG, report["kafka"]


@pytest.mark.long
@pytest.mark.parametrize(("program", "sentence"), [
    ("StaticLeader.java", "has 2 of 3 partitions"),
    ("LateTopic.java", "NoSuchElementException in EndpointToPartitionsManager"),
    ("removed_member.py", "which another member owns"),
    ("first_batch.py", "was reported as delivered"),
])
def test_a_program_shows_its_finding(tmp_path, program, sentence):
    runtime = ["java", "-cp", f"{KAFKA_LIBS}/*"] if program.endswith(".java") else [sys.executable]
    arguments = [FINDINGS / "one-broker.toml", "--seed", 1, "--kafka", NEWEST, "--no-files"]
    code, report, _ = trial(tmp_path, "run", *arguments, "--", *runtime, FINDINGS / program)
    assert code == 10 and sentence in str(report["violations"]), (report["verdict"], report["violations"])


def test_the_programs_that_need_only_kafka_compile_without_a_warning(tmp_path):
    programs = [file for file in FINDINGS.glob("*.java") if "LocalCluster" in file.read_text()]
    assert len(programs) > 6
    subprocess.run(["javac", "-Xlint:all,-path", "-Werror", "-cp", f"{KAFKA_LIBS}/*", "-d", tmp_path, *programs], check=True)


@pytest.mark.long
@pytest.mark.parametrize("scenario", PASSING)
def test_a_scenario_raises_no_false_alarm(tmp_path, scenario):
    assert_no_false_alarm(tmp_path, scenario, scenario, "--seed", 1)


@pytest.mark.long
@pytest.mark.parametrize("file", sorted(CASES.glob("drawn/*.toml")), ids=lambda file: file.stem)
def test_a_draw_raises_no_false_alarm(tmp_path, file):
    assert_no_false_alarm(tmp_path, file.stem, file)


@pytest.mark.long
def test_pruned_share_state_raises_no_false_alarm(tmp_path):
    assert_no_false_alarm(tmp_path, "share-state-pruned", CASES / "share-state-pruned.toml", "--seed", 1)
    # Without the agent, promptness is not judged.
    assert_gives(tmp_path, "share-state-pruned", NEWEST, 0, "PASS", "--no-agent")


def run_case(case, release, *flags):
    return [os.environ["TRIAL"], "run", CASES / f"{case}.toml", "--seed", "1", "--kafka", release, *flags]


def assert_gives(folder, case, release, code, text, *flags):
    done = subprocess.run(run_case(case, release, *flags), cwd=folder, capture_output=True, text=True, check=False)
    printed = " ".join((done.stdout + done.stderr).split())
    assert done.returncode == code and text in printed, (done.returncode, printed)


@pytest.mark.parametrize(("case", "release", "code", "text"), VERDICTS)
def test_a_case_gets_its_verdict(tmp_path, case, release, code, text):
    assert_gives(tmp_path, case, release, code, text)


@pytest.mark.long
def test_a_patch_and_a_jvm_option_count_and_an_exception_fails_the_run(tmp_path):
    body = 'throw new IllegalStateException(System.getProperty("note"));'
    source = f"package kafka; public class Kafka {{ public static void main(String[] args) {{ {body} }} }}"
    (tmp_path / "Kafka.java").write_text(source)
    subprocess.run(["javac", "-d", "patch", "Kafka.java"], cwd=tmp_path, check=True)
    flags = ["--cold-jvm", "--patch", "patch", "--jvm-option", "-Dnote=patched"]
    assert_gives(tmp_path, "full-disk-at-recovery", NEWEST, 10, "IllegalStateException: patched", *flags)


@pytest.mark.long
def test_a_run_that_is_killed_keeps_kafkas_log(tmp_path):
    log = tmp_path / "killed" / "kafka.log"
    with subprocess.Popen(run_case("share-state-pruned", NEWEST, "--quiet", "--out", log.parent)) as process:
        until(600, "the log grows", lambda: log.exists() and "INFO" in log.read_text())
        process.kill()
    assert "INFO" in log.read_text() and not (log.parent / "run.json").exists(), "it was written only at the end"


def test_an_application_runs_beside_apache_kafka(tmp_path):
    (tmp_path / "one.toml").write_text('name = "one"\ncluster = { brokers = 1, controllers = 0 }\n')
    arguments = ["run", "one.toml", "--seed", 1, "--kafka", NEWEST, "--no-files", "--records", 30, *COPIES, "exactly-once"]
    code, report, _ = trial(tmp_path, *arguments, "--", sys.executable, EXAMPLES / "applications" / "billing_once.py")
    assert code == 0, (report["verdict"], report["reasons"], report["violations"])


@pytest.mark.long
def test_a_damaged_image_is_made_again(tmp_path):
    words = ["run", CASES / "full-disk-at-recovery.toml", "--seed", 1, "--kafka", KAFKA_LIBS, "--no-files"]
    _, first, _ = trial(tmp_path, *words, XDG_CACHE_HOME=str(tmp_path))
    [image] = tmp_path.rglob("*.image")
    with image.open("r+b") as file:
        file.seek(image.stat().st_size // 2)
        file.write(b"damage")

    _, second, printed = trial(tmp_path, *words, XDG_CACHE_HOME=str(tmp_path))
    assert "is damaged, and is made again" in printed and second["fingerprint"] == first["fingerprint"]
