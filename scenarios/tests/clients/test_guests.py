"""Real clients inside the simulated world: they repeat, and their mistakes are found; a part of clients.py."""

import contextlib
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from applications import COPIES, EXAMPLES, MISTAKES, ROOT, trial
from tables import print_table
from testbed import KAFKA_LIBS, TALLY, expect, run, until

HERE = pathlib.Path(__file__).resolve().parent
PROGRAMS = HERE / "guest-programs"
APPLICATIONS = EXAMPLES / "applications"
JARS = ["kafka-clients-*", "kafka-streams-*", "slf4j-api-*", "rocksdbjni-*", "jackson-*"]
FAULTS = PROGRAMS / "faults.toml"
FIELD = ["--copies", "in:out", "--records", 100, "--expect"]


def build(folder):
    """Returns the corrected programs by client, each with what it promises."""
    classpath = ":".join([*(str(jar) for name in JARS for jar in sorted(pathlib.Path(KAFKA_LIBS).glob(name))), "classes"])
    run(["javac", "-cp", classpath, "-d", folder / "classes", *APPLICATIONS.glob("*.java"), *PROGRAMS.glob("*.java")], timeout=300)
    subprocess.run(["go", "build", "-buildvcs=false", "-o", folder / "franz"], cwd=PROGRAMS / "franz",
                   env={**os.environ, "CGO_ENABLED": "0"}, check=True)
    java = ["java", "-XX:TieredStopAtLevel=1", "-cp", classpath]
    return {
        "confluent-kafka": ("at-least-once", [sys.executable, APPLICATIONS / "billing.py"]),
        "confluent-kafka with transactions": ("exactly-once", [sys.executable, APPLICATIONS / "billing_once.py"]),
        "kafka-python": ("at-least-once", [sys.executable, PROGRAMS / "kafka_python_billing.py"]),
        "franz-go": ("exactly-once", ["./franz"]),
        "KafkaJS": ("at-least-once", ["node", PROGRAMS / "kafkajs_billing.js"]),
        "Java": ("at-least-once", [*java, "Billing"]),
        "Java with transactions": ("exactly-once", [*java, "BillingOnce"]),
        "Kafka Streams": ("exactly-once", [*java, "BillingStreams"]),
    }


@contextlib.contextmanager
def busy_machine():
    loops = [subprocess.Popen(["sh", "-c", "while :; do :; done"]) for _ in range(os.cpu_count())]
    try:
        yield
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()


def repeats(folder, promise, command, seeds, options=()):
    """Each seed runs twice: the second time on a busy machine, and with another folder for its report."""
    def fingerprint(seed):
        out = pathlib.Path(tempfile.mkdtemp(dir=folder.parent)) / "run"
        arguments = ["--seed", seed, "--out", out, "--restarts", 3, *options, *COPIES, promise]
        code, report, _ = trial(folder, "run", FAULTS, *arguments, "--", *command)
        expect(code == 0 and len(report["faults"]) == 3, f"seed {seed}:", report["verdict"], report["violations"])
        shutil.rmtree(out.parent)
        return report["fingerprint"]

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        first = list(pool.map(fingerprint, range(seeds)))
    with busy_machine(), ThreadPoolExecutor(2 * os.cpu_count()) as pool:
        second = list(pool.map(fingerprint, range(seeds)))
    expect(first == second, "these seeds differ:", [seed for seed in range(seeds) if first[seed] != second[seed]])
    expect(len(set(first)) == seeds, "two seeds gave the same run")


def finds(folder, arguments, command, phrase, times):
    code, found, _ = trial(folder, "hunt", "--simulated", "--fail-fast", "--tries", 1, *arguments, "--", *command)
    expect(code == 10 and phrase in json.dumps(found["failures"]), code, found["failures"])
    witness = found["failures"][0]["witness"]
    for _ in range(times):
        code, again, _ = trial(folder, *shlex.split(witness["reproduce"])[1:])
        expect((code, again["fingerprint"]) == (10, witness["fingerprint"]), "another run from", witness["reproduce"])
    return f"{found['runs']} runs"


def passes(folder, promise, command, runs):
    code, found, _ = trial(folder, "hunt", "--simulated", "--runs", runs, "--restarts", 3, *COPIES, promise, "--", *command)
    expect(code == 0 and found["verdicts"] == {"pass": runs + 1}, found["verdicts"], found["failures"])


def without_root(folder):
    """A static program needs no files that only root may read."""
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        os.chmod(name, 0o777)
        for file in [os.environ["TRIAL"], folder / "franz", FAULTS]:
            shutil.copy(file, name)
        command = [f"./{pathlib.Path(os.environ['TRIAL']).name}", "--format", "json", "run", FAULTS.name, "--seed", "1", "--no-files"]
        command += [*COPIES, "exactly-once", "--", "./franz"]
        users = [{}, {"user": 65534, "group": 65534, "extra_groups": []} if os.getuid() == 0 else {}]
        done = [subprocess.run(command, cwd=name, capture_output=True, text=True, check=False, **user) for user in users]
        expect(all(one.returncode == 0 for one in done), done[1].stderr[-600:])
        expect(len({json.loads(one.stdout)["fingerprint"] for one in done}) == 1, "the fingerprints differ")


def descendants(process):
    children = [int(child) for task in pathlib.Path(f"/proc/{process}/task").glob("*/children") for child in task.read_text().split()]
    return [*children, *(other for child in children for other in descendants(child))]


def is_alive(process):
    with contextlib.suppress(OSError):
        return pathlib.Path(f"/proc/{process}/stat").read_text().rsplit(")", 1)[1].split()[0] != "Z"
    return False


def ends_with_trial(folder):
    script = "sleep 99999 & sleep 99999 & while :; do echo > /dev/null; done"
    command = [os.environ["TRIAL"], "run", FAULTS, "--seed", "1", "--time-limit", "12h", "--", "sh", "-c", script]
    process = subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        until(120, "the guest has its processes", lambda: len(descendants(process.pid)) >= 4)
        guests = descendants(process.pid)
    finally:
        process.send_signal(signal.SIGKILL)
        process.wait()
    until(120, "all of them have ended", lambda: not any(map(is_alive, guests)))


def faulty_programs(programs):
    """Each has its name, the arguments of its hunt, its command, and what the report says."""
    for clients in [("confluent-kafka", "confluent-kafka with transactions"), ("Java", "Java with transactions")]:
        for mistake, (has_transactions, arguments, harm) in MISTAKES.items():
            client = clients[has_transactions]
            yield f"{client}: {mistake}", [*arguments, "--restarts", 3], [*programs[client][1], mistake], f"The application {harm} records"
    yield "KafkaJS: spread", [*COPIES, "at-least-once"], [*programs["KafkaJS"][1], "spread"], "The application lost records"
    for habits, promise, phrase in [
        ("flush-with-timeout", "at-least-once", "The application lost records"),
        ("drops-buffer", "at-least-once", "The application lost records"),
        ("default-reset", "at-least-once", "auto.offset.reset"),
        ("other-topic", "at-least-once", "wrote to invoices"),
        ("transactions reads-aborted", "exactly-once", "read_uncommitted"),
    ]:
        yield f"copier.py: {habits}", [*FIELD, promise], [sys.executable, HERE / "copier.py", *habits.split()], phrase


def keeps_first_batch(folder):
    findings = ROOT / "docs" / "findings"
    command = [sys.executable, findings / "first_batch.py"]
    code, report, _ = trial(folder, "run", findings / "one-broker.toml", "--seed", 1, "--no-files", "--", *command)
    expect(code == 0, report["verdict"], report["reasons"], report["violations"])


def guest_checks(folder, is_sample):
    programs = build(folder)
    seeds, times = (1, 1) if is_sample else (20, 3)
    for client, (promise, command) in programs.items():
        if not is_sample or "transactions" not in client:
            TALLY.check(f"{client}: {seeds} of {seeds} seeds repeat on a busy machine", repeats, folder, promise, command, seeds)
    if not is_sample:
        command, options = [*programs["Java"][1][:-1], "StoredBilling"], ["--instances", 2, "--tls", "--user", "billing:secret"]
        TALLY.check("two instances of Kafka Streams with RocksDB and TLS: 4 of 4 seeds repeat on a busy machine",
                    repeats, folder, "exactly-once", command, 4, options)
    TALLY.check("no batch of librdkafka overtakes its refused first one", keeps_first_batch, folder)
    TALLY.check("a user without root gets the same run", without_root, folder)
    TALLY.check("no guest outlives a trial that is killed", ends_with_trial, folder)
    for name, arguments, command, phrase in faulty_programs(programs):
        if not is_sample or name in ["confluent-kafka: ignore-errors", "copier.py: drops-buffer"]:
            TALLY.check(f"{name} is found, and fails again from the printed line", finds, folder, arguments, command, phrase, times)
    for client in ["confluent-kafka with transactions"] if is_sample else programs:
        runs = 10 if is_sample else 200
        TALLY.check(f"{client}: the corrected program passes {runs} seeds", passes, folder, *programs[client], runs)


def guest_cost(folder):
    """Prints wall times for the manual's program. No figure can fail it, because other load changes them."""
    manual = (ROOT / "docs" / "TUTORIAL.md").read_text()
    (folder / "billing.py").write_text(re.search(r"```python\n(.*?)```", manual, re.DOTALL)[1])
    (folder / "calm.toml").write_text('name = "calm"\n')

    def seconds(*arguments):
        began = time.monotonic()
        trial(folder, *arguments)
        return time.monotonic() - began

    hunt = ["--runs", 50, *COPIES, "at-least-once", "--", sys.executable, "billing.py"]
    waits = "from confluent_kafka import Consumer; import os; " \
        "c = Consumer({'bootstrap.servers': os.environ['KAFKA_BOOTSTRAP_SERVERS'], 'group.id': 'g'}); c.subscribe(['t']); c.poll(300)"
    print_table({
        "seconds for a hunt of 50 runs": [seconds("hunt", "--simulated", *hunt), seconds("hunt", *hunt)],
        "seconds for a consumer's timeout of five minutes":
            [seconds("run", "calm.toml", "--topic", "t", "--", sys.executable, "-c", waits), None],
    }, "`--simulated` | real time")
