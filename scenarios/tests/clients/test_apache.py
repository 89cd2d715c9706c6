"""Apache Kafka inside the simulated world: it repeats, and its historic bugs are found; a part of clients.py."""

import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from applications import COPIES, EXAMPLES, trial
from testbed import KAFKA_LIBS, TALLY, expect, until

NEWEST = "4.3.1"
FINDINGS = EXAMPLES.parent.parent / "docs" / "findings"
CASES = EXAMPLES.parent / "tests" / "apache"
# A file there, a release, the exit code, and a text in the output.
VERDICTS = [
    ("share-timeouts", NEWEST, 14, "group.share.min.session.timeout.ms (45000) must not exceed"),
    ("flush-meets-move", "4.0.0", 10, "KAFKA-19571"),
    ("flush-meets-move", NEWEST, 0, "Not judged: progress in time"),
    ("fetched-is-not-applied", NEWEST, 0, "PASS"),
    ("share-state-pruned", NEWEST, 0, "PASS"),
    ("eligible-leaders-asked", "4.0.0", 0, "PASS"),
    ("eligible-leaders-asked", "4.4.0", 0, "PASS"),
    ("eligible-leaders-asked", "3.9.1", 14, "that feature exists from 4.0 on"),
    ("full-disk-at-recovery", "3.9.1", 0, "PASS"),
    ("full-disk-at-recovery", NEWEST, 10, "recovery-deletes-segments"),
]
# The scenario, the ticket, a release with the bug, and the one that fixed it.
BUGS = [
    ("recreated-while-down", "KAFKA-14616", "3.6.2", "3.7.0"),
    ("quorum-leader-cut-off", "KAFKA-15489", "3.6.2", "3.7.0"),
    ("power-loss-after-deletion", "KAFKA-16541", "3.7.1", "3.8.0"),
    ("crash-at-new-log", "KAFKA-16814", "3.7.0", "3.7.1"),
]
# The findings on the newest release: a file in docs/findings or a scenario of the catalog, a check, and the bug's name.
SHOWN = [
    ("recovery-deletes-segments", "lost-write", "recovery-deletes-segments"),
    ("empty-time-index-expires-records", "deleted-segments", "empty-time-index-expires-records"),
    ("unregistered-broker-writes", "replicas-equal", "unregistered-broker-writes"),
    ("voter-sync-error-then-power-loss", "metadata-leader-completeness", "failed-sync-loses-metadata"),
    ("replaced-reassignment-never-ends", "reassignments-end", "replaced-reassignment-never-ends"),
    ("late-registration", "brokers-unfenced", "late-registration"),
    ("torn-transaction", "aborted-read", "KAFKA-20734"),
    ("coordinator-forgets-assignors", "fatal-error", "coordinator-forgets-assignors"),
    ("offline-partition-forgets-its-leaders", "leader-everywhere", "offline-partition-forgets-its-leaders"),
    ("rebuilt-replica-leads", "aborted-read", "rebuilt-replica-shows-aborted-records"),
    ("truncation-into-the-store", "lost-write", "truncation-deletes-tiered-records"),
    ("streams-member-misses-its-tasks", "canaries", "streams-member-misses-its-tasks"),
    ("share-start-forgotten", "share-skipped", "share-groups-skip-records"),
    ("share-new-partition", "share-skipped", "share-groups-skip-records"),
    ("unclean-election-slow-copy", "nonmonotonic-poll", "uncopied-segments-leave-the-disk"),
    ("late-isr-change-loses-records", "leader-completeness", "late-isr-change-loses-records"),
    ("new-replica-repeats-deleted-record", "duplicate", "new-replica-repeats-deleted-record"),
]
# Each needs a rule of the derived facts that our own broker does not exercise.
PASSING = [
    "assignment-during-shutdown",
    "idle-partitions",
    "revoked-partitions-return",
    "share-leader-crash",
    "static-leader-misses-partitions",
    "truncation-into-a-gap",
    "uncommitted-downgrade",
    "voters-change",
]


def repeats(folder, scenario, seed):
    out = folder / f"{scenario}-{seed}"
    code, first, _ = trial(folder, "run", scenario, "--seed", seed, "--kafka", NEWEST, "--out", out)
    expect(code == 0 and first["kafka"]["version"] == NEWEST, first["verdict"], first["reasons"], first["violations"])
    judged = {check["id"] for check in first["checks"] if check["opportunities"]}
    expect({"ack-rule", "log-matching", "recovered-log", "lost-write"} <= judged, "only these were judged:", judged)
    log = (out / "kafka.log").read_text()
    expect("Kafka Server started" in log, "kafka.log lacks the start")
    processes = re.findall(r"Incarnation (\S+) of broker", log)
    expect(1 < len(processes) == len(set(processes)), "processes have drawn the same id:", processes)
    code, second, printed = trial(folder, "replay", out, "--kafka", NEWEST)
    expect((code, second["fingerprint"]) == (0, first["fingerprint"]), f"seed {seed}:", printed)


def all_repeat(folder, scenario, seeds):
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        list(pool.map(lambda seed: repeats(folder, scenario, seed), range(1, seeds + 1)))


def finds(folder, scenario, ticket, faulty, fixed):
    code, report, _ = trial(folder, "run", scenario, "--seed", 1, "--kafka", faulty, "--no-files")
    expect((code, report["kafka"]["known_bug"]) == (10, ticket), faulty, report["verdict"], report["violations"])
    code, report, _ = trial(folder, "run", scenario, "--seed", 1, "--kafka", fixed, "--no-files")
    expect(code == 0, fixed, report["verdict"], report["reasons"], report["violations"])


def shows(folder, scenario, check, name):
    file = FINDINGS / f"{scenario}.toml"
    arguments = [file if file.exists() else scenario, "--seed", 1, "--kafka", NEWEST, "--no-files"]
    code, report, _ = trial(folder, "run", *arguments)
    failed = {violation["check"] for violation in report["violations"]}
    expect(code == 10 and check in failed and report["kafka"]["known_bug"] == name, report["kafka"], failed)


def program_shows(folder, sentence, *command):
    arguments = [FINDINGS / "one-broker.toml", "--seed", 1, "--kafka", NEWEST, "--no-files"]
    code, report, _ = trial(folder, "run", *arguments, "--", *command)
    expect(code == 10 and sentence in str(report["violations"]), report["verdict"], report["violations"])


def passes(folder, scenario):
    code, report, _ = trial(folder, "run", scenario, "--seed", 1, "--kafka", NEWEST, "--no-files")
    expect(code == 0, report["verdict"], report["reasons"], report["violations"])


def draw_passes(folder, file):
    code, report, _ = trial(folder, "run", file, "--kafka", NEWEST, "--no-files")
    expect(code == 0, report["verdict"], report["reasons"], report["violations"])


def run_case(case, release, *flags):
    return [os.environ["TRIAL"], "run", CASES / f"{case}.toml", "--seed", "1", "--kafka", release, *flags]


def gives(folder, case, release, code, text, *flags):
    done = subprocess.run(run_case(case, release, *flags), cwd=folder, capture_output=True, text=True, check=False)
    printed = " ".join((done.stdout + done.stderr).split())
    expect(done.returncode == code and text in printed, done.returncode, printed)


def with_patch(folder):
    body = 'throw new IllegalStateException(System.getProperty("note"));'
    source = f"package kafka; public class Kafka {{ public static void main(String[] args) {{ {body} }} }}"
    (folder / "Kafka.java").write_text(source)
    subprocess.run(["javac", "-d", "patch", "Kafka.java"], cwd=folder, check=True)
    flags = ["--cold-jvm", "--patch", "patch", "--jvm-option", "-Dnote=patched"]
    gives(folder, "full-disk-at-recovery", NEWEST, 10, "IllegalStateException: patched", *flags)


def keeps_its_log(folder):
    log = folder / "killed" / "kafka.log"
    with subprocess.Popen(run_case("share-state-pruned", NEWEST, "--quiet", "--out", log.parent)) as process:
        until(600, "the log grows", lambda: log.exists() and "INFO" in log.read_text())
        process.kill()
    expect("INFO" in log.read_text() and not (log.parent / "run.json").exists(), "it was written only at the end")


def with_application(folder):
    (folder / "one.toml").write_text('name = "one"\ncluster = { brokers = 1, controllers = 0 }\n')
    arguments = ["run", "one.toml", "--seed", 1, "--kafka", NEWEST, "--no-files", "--records", 30, *COPIES, "exactly-once"]
    code, report, _ = trial(folder, *arguments, "--", sys.executable, EXAMPLES / "applications" / "billing_once.py")
    expect(code == 0, report["verdict"], report["reasons"], report["violations"])


def apache_checks(folder, is_sample):
    seeds = 1 if is_sample else 50
    sentence = f"Apache Kafka {NEWEST} passes a power loss, and {seeds} of {seeds} seeds repeat"
    TALLY.check(sentence, all_repeat, folder, "power-loss-after-deletion", seeds)
    TALLY.check("an application runs beside Apache Kafka", with_application, folder)
    for verdict in VERDICTS[:1] if is_sample else VERDICTS:
        TALLY.check(f"{verdict[0]} on {verdict[1]} exits with {verdict[2]}", gives, folder, *verdict)
    if not is_sample:
        TALLY.check("a patch and a JVM option count, and an exception fails the run", with_patch, folder)
        TALLY.check("a run that is killed keeps Kafka's log", keeps_its_log, folder)
        for file in sorted(CASES.glob("drawn/*.toml")):
            TALLY.check(f"{NEWEST} passes {file.name}", draw_passes, folder, file)
        for bug in BUGS:
            TALLY.check(f"{bug[1]} fails on {bug[2]}, and passes on {bug[3]}", finds, folder, *bug)
        for finding in SHOWN:
            TALLY.check(f"{NEWEST} fails {finding[0]}", shows, folder, *finding)
        for sentence, *command in [
            ("has 2 of 3 partitions", "java", "-cp", f"{KAFKA_LIBS}/*", FINDINGS / "StaticLeader.java"),
            ("which another member owns", sys.executable, FINDINGS / "removed_member.py"),
            ("was reported as delivered", sys.executable, FINDINGS / "first_batch.py"),
        ]:
            TALLY.check(f"{command[-1].name} shows its finding", program_shows, folder, sentence, *command)
        for scenario in PASSING:
            TALLY.check(f"{NEWEST} passes {scenario}", passes, folder, scenario)
