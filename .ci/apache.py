"""Apache Kafka inside the simulated world: it repeats, and its historic bugs are found; a part of clients.py."""

import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor

from applications import COPIES, EXAMPLES, trial
from testbed import TALLY, expect

NEWEST = "4.3.1"
FINDINGS = EXAMPLES.parent.parent / "docs" / "findings"
# The scenario, the ticket, a release with the bug, and the one that fixed it.
BUGS = [
    ("recreated-while-down", "KAFKA-14616", "3.6.2", "3.7.0"),
    ("quorum-leader-cut-off", "KAFKA-15489", "3.6.2", "3.7.0"),
    ("power-loss-after-deletion", "KAFKA-16541", "3.7.1", "3.8.0"),
    ("crash-at-new-log", "KAFKA-16814", "3.7.0", "3.7.1"),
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


def shows(folder, scenario, name):
    code, report, _ = trial(folder, "run", FINDINGS / f"{scenario}.toml", "--seed", 1, "--kafka", NEWEST, "--no-files")
    expect((code, report["kafka"]["known_bug"]) == (10, name), report["verdict"], report["violations"])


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
    if not is_sample:
        for bug in BUGS:
            TALLY.check(f"{bug[1]} fails on {bug[2]}, and passes on {bug[3]}", finds, folder, *bug)
        TALLY.check(f"{NEWEST} tears a transaction", shows, folder, "torn-transaction", "KAFKA-20734")
        TALLY.check(f"{NEWEST} forgets assignors", shows, folder, *["coordinator-forgets-assignors"] * 2)
        TALLY.check(f"{NEWEST} forgets leaders", shows, folder, *["offline-partition-forgets-its-leaders"] * 2)
