"""Real clients inside the simulated world: they repeat, and their mistakes are found."""

import contextlib
import json
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

import pytest
from other_machine import run_there
from testbed import KAFKA_LIBS, run, until
from trials import COPIES, EXAMPLES, FINDINGS, MISTAKES, PROGRAMS, ROOT, long, rate, trial

APPLICATIONS = EXAMPLES / "applications"
JARS = ["kafka-clients-*", "kafka-streams-*", "slf4j-api-*", "rocksdbjni-*", "jackson-*"]
FAULTS = PROGRAMS / "faults.toml"
FIELD = ["--copies", "in:out", "--records", 100, "--expect"]
CLASSPATH = ":".join([*(str(jar) for name in JARS for jar in sorted(pathlib.Path(KAFKA_LIBS).glob(name))), "classes"])
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-cp", CLASSPATH]
# The corrected programs by client, each with what it promises.
CLIENTS = {
    "confluent-kafka": ("at-least-once", [sys.executable, APPLICATIONS / "billing.py"]),
    "confluent-kafka with transactions": ("exactly-once", [sys.executable, APPLICATIONS / "billing_once.py"]),
    "kafka-python": ("at-least-once", [sys.executable, PROGRAMS / "kafka_python_billing.py"]),
    "franz-go": ("exactly-once", ["./franz"]),
    "KafkaJS": ("at-least-once", ["node", PROGRAMS / "kafkajs_billing.js"]),
    "Java": ("at-least-once", [*JAVA, "Billing"]),
    "Java with transactions": ("exactly-once", [*JAVA, "BillingOnce"]),
    "Kafka Streams": ("exactly-once", [*JAVA, "BillingStreams"]),
}


@pytest.fixture(scope="module")
def folder(folder):
    run(["javac", "-cp", CLASSPATH, "-d", folder / "classes", *APPLICATIONS.glob("*.java"), *PROGRAMS.glob("*.java")], timeout=300)
    subprocess.run(["go", "build", "-buildvcs=false", "-o", folder / "franz"], cwd=PROGRAMS / "franz",
                   env={**os.environ, "CGO_ENABLED": "0"}, check=True)
    return folder


@contextlib.contextmanager
def busy_machine():
    loops = [subprocess.Popen(["sh", "-c", "while :; do :; done"]) for _ in range(os.cpu_count())]
    try:
        yield
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()


def assert_repeats(folder, promise, command, seeds, options=()):
    """Each seed runs twice: the second time on a busy machine, and with another folder for its report."""
    def fingerprint(seed):
        out = pathlib.Path(tempfile.mkdtemp(dir=folder.parent)) / "run"
        arguments = ["--seed", seed, "--out", out, "--restarts", 3, *options, *COPIES, promise]
        code, report, _ = trial(folder, "run", FAULTS, *arguments, "--", *command)
        assert code == 0 and len(report["faults"]) == 3, f"seed {seed}: {report['verdict']} {report['violations']}"
        shutil.rmtree(out.parent)
        return report["fingerprint"]

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        first = list(pool.map(fingerprint, range(seeds)))
    with busy_machine(), ThreadPoolExecutor(2 * os.cpu_count()) as pool:
        second = list(pool.map(fingerprint, range(seeds)))
    assert first == second, f"these seeds differ: {[seed for seed in range(seeds) if first[seed] != second[seed]]}"
    assert len(set(first)) == seeds, "two seeds gave the same run"


@pytest.mark.parametrize(("client", "seeds"), [
    *((client, 1) for client in ("confluent-kafka", "franz-go", "Java")),
    *(long(client, 2) for client in CLIENTS),
    *(rate(client, 20) for client in CLIENTS),
])
def test_each_seed_repeats_on_a_busy_machine(folder, client, seeds):
    assert_repeats(folder, *CLIENTS[client], seeds)


@pytest.mark.parametrize(("client", "runs"), [
    ("confluent-kafka", 4),
    *(long(client, 8) for client in ("KafkaJS", "Java")),
    *(rate(client, 50) for client in CLIENTS),
])
def test_a_run_from_snapshots_repeats_in_a_process_without_them(folder, tmp_path, client, runs):
    promise, command = CLIENTS[client]
    application = ["--restarts", 3, *COPIES, promise, "--", *command]
    trial(folder, "explore", FAULTS, "--runs", runs, "--campaign", 1, "--jobs", 1, "--out", tmp_path, *application)
    lines = map(json.loads, (tmp_path / "shard-0-of-1.jsonl").read_text().splitlines())
    explored = [line["run"] for line in lines if "run" in line]
    assert [found["verdict"] for found in explored] == ["pass"] * runs
    for found in explored:
        _, report, _ = trial(folder, "run", FAULTS, "--seed", found["seed"], "--no-files", *application)
        assert report["fingerprint"] == found["fingerprint"], found["seed"]


@pytest.mark.long
def test_two_instances_of_kafka_streams_with_rocksdb_and_tls_repeat_on_a_busy_machine(folder):
    options = ["--instances", 2, "--tls", "--user", "billing:secret"]
    assert_repeats(folder, "exactly-once", [*JAVA, "StoredBilling"], 4, options)


@pytest.mark.long
@pytest.mark.parametrize("client", ["confluent-kafka", "franz-go", "Java"])
def test_a_bundle_repeats_on_another_cpu(folder, tmp_path, client):
    (promise, command), out, root = CLIENTS[client], tmp_path / "run", tmp_path / "root"
    code, report, _ = trial(folder, "run", FAULTS, "--seed", 1, "--out", out, "--restarts", 3, *COPIES, promise, "--", *command)
    root.mkdir()
    assert code == trial(folder, "pack", out, "--out", root / "run.tar")[0] == 0

    console = run_there(root, ["replay", "--bundle", "run.tar", "--", *command])
    assert report["fingerprint"] in console and "exit code 0." in console, console[-3000:]


def test_the_metadata_of_tiered_storage_is_not_read_as_a_topic_of_the_application(tmp_path):
    (tmp_path / "tiered.toml").write_text("""name = "tiered"
defaults = "short"
cluster.config = { "remote.log.storage.system.enable" = true, "remote.log.manager.task.interval.ms" = 500 }
topic = [{ name = "orders", partitions = 1, config = { "remote.storage.enable" = true, "segment.ms" = 500 } }]
""")
    (tmp_path / "send.py").write_text("""import os, time, confluent_kafka
producer = confluent_kafka.Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]})
for value in "abcd":
    producer.produce("orders", value)
    producer.flush()
    time.sleep(2)
""")
    code, report, _ = trial(tmp_path, "run", "tiered.toml", "--seed", 1, "--no-files", "--", sys.executable, "send.py")
    assert code == 0 and report["marks"]["segment-copied"], (report["violations"], report["marks"])


def test_java_sees_a_fixed_cpu(tmp_path):
    trial(tmp_path, "run", FINDINGS / "one-broker.toml", "--seed", 1, "--out", "run", "--", "java", "-Xlog:os+cpu", "-version")
    assert "family 6 model 60 stepping 4" in (tmp_path / "run" / "command.log").read_text()


def faulty_programs():
    """Each has its name, the arguments of its hunt, its command, and what the report says."""
    for clients in [("confluent-kafka", "confluent-kafka with transactions"), ("Java", "Java with transactions")]:
        for mistake, (has_transactions, arguments, harm) in MISTAKES.items():
            client = clients[has_transactions]
            yield f"{client}: {mistake}", [*arguments, "--restarts", 3], [*CLIENTS[client][1], mistake], f"The application {harm} records"
    yield "KafkaJS: spread", [*COPIES, "at-least-once"], [*CLIENTS["KafkaJS"][1], "spread"], "The application lost records"
    for habits, promise, phrase in [
        ("flush-with-timeout", "at-least-once", "The application lost records"),
        ("drops-buffer", "at-least-once", "The application lost records"),
        ("other-topic", "at-least-once", "wrote to invoices"),
        ("transactions reads-aborted", "exactly-once", "read_uncommitted"),
    ]:
        yield f"copier.py: {habits}", [*FIELD, promise], [sys.executable, PROGRAMS / "copier.py", *habits.split()], phrase


FAULTY = {name: hunt for name, *hunt in faulty_programs()}


@pytest.mark.parametrize(("mistake", "times"), [
    ("confluent-kafka: ignore-errors", 1),
    *(long(mistake, 3) for mistake in FAULTY),
])
def test_a_mistake_is_found_and_fails_again_from_the_printed_line(folder, mistake, times):
    arguments, command, phrase = FAULTY[mistake]
    code, found, _ = trial(folder, "hunt", "--fail-fast", "--tries", 1, *arguments, "--", *command)
    assert code == 10 and phrase in json.dumps(found["failures"]), (code, found["failures"])

    witness = found["failures"][0]["witness"]
    for _ in range(times):
        code, again, _ = trial(folder, *shlex.split(witness["reproduce"])[1:])
        assert (code, again["fingerprint"]) == (10, witness["fingerprint"]), f"another run from {witness['reproduce']}"


@pytest.mark.parametrize(("client", "runs"), [
    ("confluent-kafka with transactions", 10),
    *(long(client, 5) for client in CLIENTS),
    *(rate(client, 200) for client in CLIENTS),
])
def test_the_corrected_program_passes(folder, client, runs):
    promise, command = CLIENTS[client]
    code, found, _ = trial(folder, "hunt", "--runs", runs, "--restarts", 3, *COPIES, promise, "--", *command)
    assert code == 0 and found["verdicts"] == {"pass": runs + 1}, (found["verdicts"], found["failures"])


def test_a_user_without_root_gets_the_same_run(folder):
    """A static program needs no files that only root may read."""
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        os.chmod(name, 0o777)
        for file in [os.environ["TRIAL"], folder / "franz", FAULTS]:
            shutil.copy(file, name)
        command = [f"./{pathlib.Path(os.environ['TRIAL']).name}", "--format", "json", "run", FAULTS.name, "--seed", "1", "--no-files"]
        command += [*COPIES, "exactly-once", "--", "./franz"]
        users = [{}, {"user": 65534, "group": 65534, "extra_groups": []} if os.getuid() == 0 else {}]
        done = [subprocess.run(command, cwd=name, capture_output=True, text=True, check=False, **user) for user in users]
        assert all(one.returncode == 0 for one in done), done[1].stderr[-600:]
        assert len({json.loads(one.stdout)["fingerprint"] for one in done}) == 1, "the fingerprints differ"


def descendants(process):
    children = [int(child) for task in pathlib.Path(f"/proc/{process}/task").glob("*/children") for child in task.read_text().split()]
    return [*children, *(other for child in children for other in descendants(child))]


def is_alive(process):
    with contextlib.suppress(OSError):
        return pathlib.Path(f"/proc/{process}/stat").read_text().rsplit(")", 1)[1].split()[0] != "Z"
    return False


def test_no_guest_outlives_a_trial_that_is_killed(folder):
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


def test_no_batch_of_librdkafka_overtakes_its_refused_first_one(folder):
    command = [sys.executable, FINDINGS / "first_batch.py"]
    code, report, _ = trial(folder, "run", FINDINGS / "one-broker.toml", "--seed", 1, "--no-files", "--", *command)
    assert code == 0, (report["verdict"], report["reasons"], report["violations"])


@pytest.mark.long
def test_no_cause_of_a_real_clients_wait_contradicts_the_events(folder):
    runs = []
    for number, (promise, command) in enumerate(CLIENTS.values()):
        out = folder.parent / f"causes-{number}"
        arguments = ["--seed", number, "--out", out, "--restarts", 9, "--rate", "4/s", *COPIES, promise]
        trial(folder, "run", PROGRAMS / "long-faults.toml", *arguments, "--", *command)
        runs.append(f"{out}:{number}")

    audit = ["cargo", "test", "--workspace", "--test", "sentences", "--", "--ignored", "--nocapture", "no_sentence_of"]
    subprocess.run(audit, cwd=ROOT, env={**os.environ, "SENTENCE_RUNS": ",".join(runs)}, check=True)
