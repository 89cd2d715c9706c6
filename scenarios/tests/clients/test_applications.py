"""`trial serve` and `trial hunt` with the example applications and tests."""

import functools
import os
import subprocess
import sys

import pytest
from testbed import KAFKA_LIBS, run
from trials import EXAMPLES, MISTAKES, ROOT, long, rate, trial


@functools.cache
def classpath(folder):
    """Compiles the examples into `folder` when a test first needs Java."""
    path = f"{KAFKA_LIBS}/*:{os.environ['JUNIT']}:{folder}/classes"
    run(["javac", "-cp", path, "-d", folder / "classes", *EXAMPLES.glob("*/*.java")], timeout=300)
    return path


def program(folder, language, has_transactions):
    """The end of the arguments of a hunt."""
    if language == "Python" and has_transactions:
        # It ends itself when librdkafka hangs.
        return ["--restarts", 3, "--", sys.executable, EXAMPLES / "applications" / "billing_once.py"]
    if language == "Python":
        return ["--", sys.executable, EXAMPLES / "applications" / "billing.py"]
    name = "BillingStreams" if language == "Streams" else "BillingOnce" if has_transactions else "Billing"
    return ["--", "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classpath(folder), name]


@pytest.mark.parametrize(("language", "mistake"), [
    ("Python", "no-idempotence"),
    long("Python", "commit-before-flush"),
    long("Python", "ignore-errors"),
    long("Python", "offsets-outside"),
    *(rate("Java", mistake) for mistake in MISTAKES),
])
def test_hunt_finds_a_mistake_and_the_failure_replays(folder, language, mistake):
    has_transactions, arguments, harm = MISTAKES[mistake]
    command = [*program(folder, language, has_transactions), mistake]
    code, found, _ = trial(folder, "hunt", "--real-time", "--jobs", 3, "--fail-fast", "--tries", 3, *arguments, *command)
    assert code == 10 and len(found["failures"]) == 1, (code, found["failures"])
    [failure] = found["failures"]
    assert f"The application {harm} records" in failure["witness"]["why"], failure["witness"]["why"]
    assert failure["rate"]["without"]["failed"] == 0, failure["rate"]

    code, again, _ = trial(folder, "replay", failure["folder"])
    assert (code, again["fingerprint"]) == (10, failure["witness"]["fingerprint"]), f"another replay: {code}"


@pytest.mark.parametrize(("language", "mistake", "runs"), [
    long("Python", "offsets-outside", 4),
    *(rate(language, mistake, 50) for language in ("Python", "Java")
      for mistake in ("offsets-outside", "ignore-errors", "no-idempotence")),
    rate("Streams", "offsets-outside", 50),
])
def test_the_corrected_program_passes_the_hunt_for_a_mistake(folder, language, mistake, runs):
    has_transactions, arguments, _ = MISTAKES[mistake]
    command = program(folder, language, has_transactions)
    code, found, _ = trial(folder, "hunt", "--real-time", "--jobs", 3, "--runs", runs, *arguments, *command)
    assert code == 0 and found["verdicts"] == {"pass": runs + 1}, (found["verdicts"], found["failures"])


def assert_crashes_a_leader(folder, *command):
    code, report, printed = trial(folder, "serve", "--port", 0, "--topic", "orders", "--", *command)
    assert code == 0 and report["faults"][0]["kind"] == "crash", (report["verdict"], printed[-1500:])


def run_pytest(folder, file):
    variables = {**os.environ, "PYTHONPATH": str(ROOT / "scenarios" / "python"), "PYTHONDONTWRITEBYTECODE": "1"}
    options = ["-p", "kafka_trial.plugin", "-p", "no:cacheprovider", "--rootdir", folder]
    return subprocess.run([sys.executable, "-m", "pytest", *options, file], capture_output=True, text=True, env=variables, check=False)


def junit(classes):
    launcher = ["java", "-cp", classes, "org.junit.platform.console.ConsoleLauncher"]
    return [*launcher, "execute", "-c", "FailoverTest", "--fail-if-no-tests"]


def test_the_pytest_fixture_crashes_a_leader_and_names_the_report_of_a_failed_test(folder):
    done = run_pytest(folder, EXAMPLES / "tests" / "test_failover.py")
    assert done.returncode == 0, done.stdout[-1500:]

    (folder / "test_bad.py").write_text("def test_fails(kafka):\n    assert False\ndef test_proves_nothing(kafka):\n    pass\n")
    printed = run_pytest(folder, folder / "test_bad.py").stdout
    # In CI, the summary of pytest repeats the text of an error.
    pages = {line.split()[-1] for line in printed.splitlines() if line.startswith("Look closer")}
    assert len(pages) == 2 and all(map(os.path.exists, pages)), printed[-1500:]
    assert "no external client sent a request" in printed, printed[-1500:]


@pytest.mark.long
def test_a_junit_test_crashes_a_leader(folder):
    assert_crashes_a_leader(folder, *junit(classpath(folder)))


def test_a_node_test_crashes_a_leader(folder):
    assert_crashes_a_leader(folder, "node", "--test", EXAMPLES / "tests" / "failover.test.mjs")
