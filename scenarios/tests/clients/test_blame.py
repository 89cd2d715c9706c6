"""Reports on an application name the right party and the right mistake; a part of clients.py."""

import os
import pathlib
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

from testbed import TALLY, expect

HERE = pathlib.Path(__file__).resolve().parent
INPUTS = HERE.parent / "scenarios" / "tests" / "inputs"
SERVE = "serve --port 0 --seed 1 --copies in:out --expect"
PLAIN, ONCE = f"{SERVE} at-least-once --records 30", f"{SERVE} exactly-once --records 30"
FILE = f"{SERVE} at-least-once --input repeated.tsv"
HUNT = "hunt --jobs 6 --fail-fast --tries 1 --copies in:out --expect at-least-once --records 100"
LOST = "The application lost records"
# The arguments of trial, the program, the exit code, and what the report says.
CASES = [
    (f"{ONCE} kill-in-transaction.toml", "copier.py transactions slow-start", 0, "30 of 30 keys of in, each once"),
    (ONCE, "copier.py transactions long-transaction", 0, "30 of 30 keys of in, each once"),
    (f"{PLAIN} --time-limit 30s", "copier.py default-reset", 10, "auto.offset.reset"),
    (f"{PLAIN} --time-limit 3s", "copier.py slow-start", 10, "No client connected"),
    (ONCE, "copier.py transactions reads-aborted", 10, "read_uncommitted"),
    (f"{PLAIN} a-minute-later.toml", "copier.py seconds", 10, "timestamps were older than retention.ms"),
    (PLAIN, "copier.py other-topic", 10, "wrote to invoices"),
    (f"{SERVE} at-least-once --records 300", "copier.py ends-early", 10, "of 300 keys"),
    (FILE, "copier.py", 0, "12 of 12 records"),
    (FILE, "copier.py first-of-each-key", 10, "9 of 12 records missing; --quiet-time waits longer"),
    (FILE, "copier.py newest-first", 0, "out of order"),
    (FILE + ' --null-marker {"order":4}', "copier.py skips-tombstones", 10, f"{LOST}: out lacks 1 of 12"),
    ("serve --port 0 --topic out", "same_sequence.py", 0, "lacks 4 acknowledged records. The client used a sequence"),
]
HUNTS = [(HUNT, "copier.py flush-with-timeout", 10, LOST), (HUNT, "copier.py drops-buffer", 10, "rebalance")]


def check(folder, arguments, program, code, phrase):
    arguments = [INPUTS / word if (INPUTS / word).is_file() else word for word in arguments.split()]
    file, *habits = program.split()
    command = [os.environ["TRIAL"], *arguments, "--", sys.executable, HERE / file, *habits]
    done = subprocess.run(command, cwd=tempfile.mkdtemp(dir=folder), capture_output=True, text=True, check=False)
    expect(done.returncode == code and phrase in " ".join(done.stdout.split()), done.stdout, done.stderr[-600:])


def blame_checks(folder, is_sample):
    cases = CASES if is_sample else CASES + HUNTS
    with ThreadPoolExecutor(5) as pool:
        for (_, program, _, phrase), run in [(case, pool.submit(check, folder, *case)) for case in cases]:
            TALLY.check(f"{program}: {phrase}", run.result)
