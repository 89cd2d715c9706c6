"""Reports on an application name the right party and the right mistake."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import pytest
from trials import PROGRAMS, ROOT, long

INPUTS = ROOT / "scenarios" / "tests" / "inputs"
SERVE = "serve --port 0 --seed 1 --copies in:out --expect"
PLAIN, ONCE = f"{SERVE} at-least-once --records 30", f"{SERVE} exactly-once --records 30"
FILE = f"{SERVE} at-least-once --input repeated.tsv"
HUNT = "hunt --real-time --jobs 6 --fail-fast --tries 1 --copies in:out --expect at-least-once --records 100"
LOST = "The application lost records"


class Case(NamedTuple):
    arguments: str  # of trial
    program: str
    code: int  # of trial
    phrase: str  # in the report


CASES = [
    Case(f"{ONCE} kill-in-transaction.toml", "copier.py transactions slow-start", 0, "30 of 30 keys of in, each once"),
    Case(ONCE, "copier.py transactions long-transaction", 0, "30 of 30 keys of in, each once"),
    Case(PLAIN, "copier.py default-reset", 0, "30 of 30 keys of in"),
    Case(f"{PLAIN} --time-limit 3s", "copier.py slow-start", 10, "No client connected"),
    Case(ONCE, "copier.py transactions reads-aborted", 10, "read_uncommitted"),
    Case(f"{PLAIN} a-minute-later.toml", "copier.py seconds", 10, "timestamps were older than retention.ms"),
    Case(PLAIN, "copier.py other-topic", 10, "wrote to invoices"),
    Case(f"{SERVE} at-least-once --records 300", "copier.py ends-early", 10, "of 300 keys"),
    Case(FILE, "copier.py", 0, "12 of 12 records"),
    Case(FILE, "copier.py first-of-each-key", 10, "9 of 12 records missing; --quiet-time waits longer"),
    Case(FILE, "copier.py newest-first", 0, "out of order"),
    Case(FILE + ' --null-marker {"order":4}', "copier.py skips-tombstones", 10, f"{LOST}: out lacks 1 of 12"),
    Case("serve --port 0 --topic out", "same_sequence.py", 10,
         "lacks 4 acknowledged records. Cause The client used a sequence"),
    long(Case(HUNT, "copier.py flush-with-timeout", 10, LOST)),
    long(Case(HUNT, "copier.py drops-buffer", 10, "joins the group")),
]


def run_case(folder, case):
    arguments = [INPUTS / word if (INPUTS / word).is_file() else word for word in case.arguments.split()]
    file, *habits = case.program.split()
    command = [os.environ["TRIAL"], *arguments, "--", sys.executable, PROGRAMS / file, *habits]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


@pytest.fixture(scope="module")
def runs(request, tmp_path_factory):
    """A future for each selected case. The cases mostly wait in real time, so five run at once."""
    tests = [test for test in request.session.items if test.module is request.module]
    cases = [test.callspec.params["case"] for test in tests if "case" in test.fixturenames]
    pool = ThreadPoolExecutor(5)
    yield {case: pool.submit(run_case, tmp_path_factory.mktemp("blame"), case) for case in cases}
    pool.shutdown(cancel_futures=True)


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.program)
def test_the_report_names_the_right_party_and_mistake(runs, case):
    done = runs[case].result()
    assert done.returncode == case.code, done.stdout + done.stderr[-600:]
    assert case.phrase in " ".join(done.stdout.split()), done.stdout
