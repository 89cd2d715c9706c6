"""Maps the names of `clients.sh --only` to pytest files and benchmarks. As a program, it runs pytest."""

import importlib
import signal
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest
from testbed import TALLY, expect

ROOT = Path(__file__).resolve().parent.parent
BROKER_TESTS, TRIAL_TESTS = ROOT / "broker/server/tests/clients", ROOT / "scenarios/tests/clients"
BENCHES = [ROOT / "broker/server/benches", ROOT / "scenarios/benches"]

# The file test_share_copies.py is the part `share-copies`, and move_cost.py is `move-cost`.
TESTS = {
    file.stem.removeprefix("test_").replace("_", "-"): [file]
    for folder in (BROKER_TESTS, TRIAL_TESTS)
    for file in folder.glob("test_*.py")
}
TESTS["applications"] += TESTS["blame"]
TESTS["manual"] += TESTS["readme"] + TESTS["stages"]
TESTS["systems"] += TESTS["services"]
TESTS["apache"] += TESTS["apache-gates"] + TESTS["apache-agent"] + TESTS["apache-benchmark"] + TESTS["apache-patches"]
BENCHMARKS = {file.stem.replace("_", "-"): file.stem for folder in BENCHES for file in folder.glob("*_cost.py")}


def run_tests(part: str, folder: Path) -> None:
    """Adds the results of a part to the tally. It has no test with the marker `rate`, and `some-NAME` none with `long`."""
    report = folder / "junit.xml"
    options = ["--verbose", "--no-header", "--tb=short", "-rN", "-o", "console_output_style=times"]
    options += [f"--basetemp={folder / 'tests'}", f"--junitxml={report}"]
    options += ["-m", "not rate and not long" if part.startswith("some-") else "not rate"]
    command = [sys.executable, "-B", __file__, *options, *TESTS[part.removeprefix("some-")]]
    code = subprocess.run(command, check=False).returncode
    expect(code != pytest.ExitCode.NO_TESTS_COLLECTED, "it selects no test")
    expect(report.exists(), "pytest exited with", code, "and wrote no report")

    for case in ElementTree.parse(report).iter("testcase"):
        if problems := case.findall("failure") + case.findall("error"):
            reason = problems[0].get("message", "").partition("\n")[0]
            TALLY.failed += 1
            TALLY.failures.append(f"FAIL {part}: {case.get('name')} ({reason})")
        elif case.find("skipped") is not None:
            TALLY.skipped += 1
        else:
            TALLY.passed += 1
    expect(code in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED), "pytest exited with", code)


def run_benchmark(part: str, folder: Path) -> None:
    """Calls the function that has the name of its file. Benchmarks use the clusters and settings of the tests."""
    sys.path.extend(map(str, [*BENCHES, BROKER_TESTS, TRIAL_TESTS]))
    name = BENCHMARKS[part]
    getattr(importlib.import_module(name), name)(folder)


if __name__ == "__main__":
    # The background jobs of a shell ignore SIGINT, and the programs under test would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    sys.exit(pytest.main(["-c", str(ROOT / ".ci/pytest.ini"), f"--rootdir={ROOT}", *sys.argv[1:]]))
