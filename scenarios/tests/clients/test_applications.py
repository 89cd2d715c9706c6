"""`trial serve` and `trial hunt` with the example applications and tests, and their cost; parts of clients.py."""

import json
import os
import pathlib
import statistics
import subprocess
import sys
import time

import confluent_kafka
from tables import print_table
from testbed import BROKER, KAFKA_LIBS, TALLY, expect, run

ROOT = pathlib.Path(__file__).resolve().parent.parent
EXAMPLES = ROOT / "scenarios" / "examples"
COPIES = ["--copies", "orders:invoices", "--expect"]
# Each mistake with whether its program has transactions, and the arguments of the hunt.
MISTAKES = {
    "no-idempotence": (False, [*COPIES, "exactly-once", "--no-kills"], "doubled"),
    "commit-before-flush": (False, [*COPIES, "at-least-once"], "lost"),
    "ignore-errors": (False, [*COPIES, "at-least-once"], "lost"),
    "offsets-outside": (True, [*COPIES, "exactly-once"], "doubled"),
}


def trial(folder, *args, **variables):
    command = [os.environ["TRIAL"], "--format", "json", "--progress", "none", *map(str, args)]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, env={**os.environ, **variables}, check=False)
    expect(done.stdout.startswith("{"), done.stderr[-600:])
    return done.returncode, json.loads(done.stdout), done.stderr


def classpath(folder):
    return f"{KAFKA_LIBS}/*:{os.environ['JUNIT']}:{folder}/classes"


def program(folder, language, has_transactions):
    """The end of the arguments of a hunt."""
    if language == "Python" and has_transactions:
        # It ends itself when librdkafka hangs.
        return ["--restarts", 3, "--", sys.executable, EXAMPLES / "applications" / "billing_once.py"]
    if language == "Python":
        return ["--", sys.executable, EXAMPLES / "applications" / "billing.py"]
    name = "BillingStreams" if language == "Streams" else "BillingOnce" if has_transactions else "Billing"
    return ["--", "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classpath(folder), name]


def finds(folder, language, mistake):
    has_transactions, arguments, harm = MISTAKES[mistake]
    command = [*program(folder, language, has_transactions), mistake]
    code, found, _ = trial(folder, "hunt", "--jobs", 3, "--fail-fast", "--tries", 3, *arguments, *command)
    expect(code == 10 and len(found["failures"]) == 1, code, found["failures"])
    [failure] = found["failures"]
    expect(f"The application {harm} records" in failure["witness"]["why"], failure["witness"]["why"])
    expect(failure["rate"]["without"]["failed"] == 0, failure["rate"])
    code, again, _ = trial(folder, "replay", failure["folder"])
    expect((code, again["fingerprint"]) == (10, failure["witness"]["fingerprint"]), "another replay:", code)
    return f"{found['runs']} runs; {failure['witness']['why'].split('. ', 1)[1]}"


def passes(folder, language, has_transactions, arguments, runs):
    command = program(folder, language, has_transactions)
    code, found, _ = trial(folder, "hunt", "--jobs", 3, "--runs", runs, *arguments, *command)
    expect(code == 0 and found["verdicts"] == {"pass": runs + 1}, found["verdicts"], found["failures"])


def served(folder, *command):
    code, report, printed = trial(folder, "serve", "--port", 0, "--topic", "orders", "--", *command)
    expect(code == 0 and report["faults"][0]["kind"] == "crash", report["verdict"], printed[-1500:])


def pytest(folder, file):
    variables = {**os.environ, "PYTHONPATH": str(ROOT / "scenarios" / "python"), "PYTHONDONTWRITEBYTECODE": "1"}
    options = ["-p", "kafka_trial.plugin", "-p", "no:cacheprovider", "--rootdir", folder]
    return subprocess.run([sys.executable, "-m", "pytest", *options, file], capture_output=True, text=True, env=variables, check=False)


def fixture(folder):
    done = pytest(folder, EXAMPLES / "tests" / "test_failover.py")
    expect(done.returncode == 0, done.stdout[-1500:])
    (folder / "test_bad.py").write_text("def test_fails(kafka):\n    assert False\ndef test_proves_nothing(kafka):\n    pass\n")
    printed = pytest(folder, folder / "test_bad.py").stdout
    pages = [line.split()[-1] for line in printed.splitlines() if line.startswith("Look closer")]
    expect(len(pages) == 2 and all(map(os.path.exists, pages)), printed[-1500:])
    expect("no outside client sent a request" in printed, printed[-1500:])


def released_examples(folder, examples):
    """The control routes, the fixture and the variables of a release still work."""
    folder.mkdir()
    run(["javac", "-cp", classpath(folder), "-d", folder / "classes", *examples.glob("*/*.java")], timeout=300)
    done = pytest(folder, examples / "tests" / "test_failover.py")
    expect(done.returncode == 0, done.stdout[-1500:])
    served(folder, *junit(folder))
    served(folder, "node", "--test", examples / "tests" / "failover.test.mjs")
    commands = [[sys.executable, file] for file in examples.glob("applications/*.py")]
    commands += [["java", "-cp", classpath(folder), file.stem] for file in examples.glob("applications/*.java")]
    for command in commands:
        code, report, printed = trial(folder, "serve", "--port", 0, *COPIES, "at-least-once", "--", *command)
        expect(code == 0, command[-1], report["verdict"], printed[-1500:])


def junit(folder):
    launcher = ["java", "-cp", classpath(folder), "org.junit.platform.console.ConsoleLauncher"]
    return [*launcher, "execute", "-c", "FailoverTest", "--fail-if-no-tests"]


def application_checks(folder, is_sample):
    run(["javac", "-cp", classpath(folder), "-d", folder / "classes", *EXAMPLES.glob("*/*.java")], timeout=300)
    TALLY.check("the pytest fixture crashes a leader, and names the report of a failed test", fixture, folder)
    TALLY.check("a JUnit test crashes a leader", served, folder, *junit(folder))
    TALLY.check("a Node test crashes a leader", served, folder, "node", "--test", EXAMPLES / "tests" / "failover.test.mjs")
    runs = 14 if is_sample else 50
    for language in ["Python"] if is_sample else ["Python", "Java"]:
        for mistake in ["no-idempotence", "offsets-outside"] if is_sample else MISTAKES:
            TALLY.check(f"{language}: hunt finds {mistake}", finds, folder, language, mistake)
        corrected = [MISTAKES[name][:2] for name in ["offsets-outside", "ignore-errors", "no-idempotence"]]
        for has_transactions, arguments in corrected[: 1 if is_sample else 3]:
            sentence = f"{language}: the corrected program passes {runs} runs with {' '.join(arguments[2:])}"
            TALLY.check(sentence, passes, folder, language, has_transactions, arguments, runs)
    if not is_sample:
        for tests in sorted(ROOT.glob("released/*/examples/tests")):
            release = tests.parent.parent.name
            TALLY.check(f"the examples of {release} pass", released_examples, folder / release, tests.parent)
        TALLY.check("Kafka Streams copies exactly once in 50 runs", passes, folder, "Streams", True, [*COPIES, "exactly-once"], 50)


def measure(records=300_000):
    """Runs as the command of a cluster, and prints its figures. The parent process is the cluster."""
    began, servers = time.time(), os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    producer = confluent_kafka.Producer({"bootstrap.servers": servers, "acks": "all", "queue.buffering.max.messages": records})
    producer.produce("load", b"first")
    producer.flush()
    start, errors = time.monotonic(), []
    for _ in range(records - 1):
        producer.produce("load", b"x" * 100, on_delivery=lambda error, _: error and errors.append(error))
    expect(producer.flush(300) == 0 and not errors, errors[:1])
    writes = records / (time.monotonic() - start)
    consumer = confluent_kafka.Consumer({"bootstrap.servers": servers, "group.id": "load", "queued.min.messages": records + 1})
    consumer.assign([confluent_kafka.TopicPartition("load", partition, 0) for partition in range(3)])
    start, read = time.monotonic(), 0
    while read < records:
        read += len(consumer.consume(min(1000, records - read), 1))
    reads = records / (time.monotonic() - start)
    consumer.close()

    def cpu():
        fields = pathlib.Path(f"/proc/{os.getppid()}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    time.sleep(1)
    before = cpu()
    time.sleep(10)
    pathlib.Path("figures").write_text(json.dumps({"began": began, "writes": writes, "reads": reads, "idle": (cpu() - before) * 10}))


def serve_cost(folder):
    """Prints medians of three runs. No figure can fail it, because other load changes them."""
    script = f"date +%s.%N > ready; exec {sys.executable} -B {__file__}"
    clusters = {"trial serve": [os.environ["TRIAL"], "serve"], "broker dev": [BROKER, "dev"]}
    figures = {name: [] for name in clusters}
    for _ in range(3):
        for name, cluster in clusters.items():
            began = time.time()
            subprocess.run([*cluster, "--port", "0", "--topic", "load:3", "--", "sh", "-c", script], cwd=folder, capture_output=True, check=True)
            ready = float((folder / "ready").read_text()) - began
            figures[name].append({**json.loads((folder / "figures").read_text()), "ready": ready})
    rows = {"writes": "records written per second", "reads": "records read per second", "ready": "seconds until ready",
            "idle": "percent of a core with an idle producer"}
    print_table({what: [statistics.median(one[key] for one in runs) for runs in figures.values()]
                 for key, what in rows.items()}, "`trial serve` | `broker dev`")


if __name__ == "__main__":
    measure()
