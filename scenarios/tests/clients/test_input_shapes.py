"""Each shape of the input exposes a wrong assumption about offsets, and correct programs pass with all shapes."""

import json
import shlex
import sys

import pytest
from trials import EXAMPLES, NEWEST, PROGRAMS, long, trial

LOADER = [sys.executable, PROGRAMS / "offsets.py"]
COPIES = ["--copies", "in:out", "--expect", "at-least-once", "--time-limit", "40s"]
ALL = ["retention", "compaction", "transactions", "aborts"]


def run(folder, shapes, *arguments):
    steps = "".join(f'[[step]]\nat = "0s"\nshape-input = {{ by = "{shape}" }}\n' for shape in shapes)
    (folder / "shaped.toml").write_text(f'name = "shaped"\ndefaults = "short"\nexpect.allowed = "none"\n{steps}')
    return trial(folder, "run", "shaped.toml", "--seed", 1, *arguments)[:2]


@pytest.mark.parametrize(
    ("shape", "mistake", "check"),
    [
        ("retention", "from-zero", "copies-complete"),
        ("compaction", "consecutive", "copies-complete"),
        ("transactions", "last-before-end", "command"),
        long("aborts", "last-before-end", "command"),
    ],
)
def test_a_shape_exposes_a_wrong_assumption(folder, shape, mistake, check):
    code, report = run(folder, [shape], *COPIES, "--records", 30, "--", *LOADER, mistake)
    assert (code, report["violations"][0]["check"]) == (10, check), report["failure"]


@pytest.mark.parametrize(
    ("shapes", "mistakes", "flags"),
    [
        (ALL, [], []),
        long([], ["from-zero", "consecutive", "last-before-end"], []),
        long(ALL, [], ["--kafka", NEWEST]),
    ],
)
def test_a_program_whose_assumptions_hold_passes(folder, shapes, mistakes, flags):
    code, report = run(folder, shapes, *flags, *COPIES, "--records", 30, "--", *LOADER, *mistakes)
    assert code == 0, report


@pytest.mark.parametrize(
    ("program", "guarantee"),
    [
        ("billing_once.py", "exactly-once"),
        long("billing.py", "at-least-once"),
        long("billing_queue.py", "at-least-once"),
    ],
)
def test_a_sample_with_old_timestamps_and_repeated_keys_keeps_all_its_records(folder, program, guarantee):
    records = [{"key": f"k{index % 12}", "value": index, "timestamp": 10**12 + index * 10**8} for index in range(60)]
    flags = ["--input", "sample.jsonl", "--input-format", "json", "--copies", "orders:invoices", "--expect", guarantee]
    (folder / "sample.jsonl").write_text("\n".join(map(json.dumps, records)))
    code, report = run(folder, ALL, *flags, "--", sys.executable, EXAMPLES / "applications" / program)
    assert code == 0, report


def test_a_shape_that_the_input_cannot_have_is_reported(folder):
    code, report = run(folder, ["compaction"], *COPIES, "--records", 3, "--", *LOADER)
    assert code == 11 and "had no effect" in str(report["reasons"]), report


@pytest.mark.long
def test_a_hunt_reduces_a_failure_to_its_shape_and_a_flag_leaves_the_shapes_out(folder):
    hunt = ["hunt", "--runs", 5, "--tries", 1, *COPIES, "--records", 30]
    code, found, _ = trial(folder, *hunt, "--", *LOADER, "from-zero")
    [failure] = found["failures"]
    assert (code, [step["shape-input"] for step in failure["rate"]["faults"]]) == (10, [{"by": "retention"}])

    code, again, _ = trial(folder, *shlex.split(failure["witness"]["reproduce"])[1:])
    assert (code, again["fingerprint"]) == (10, failure["witness"]["fingerprint"])
    assert trial(folder, *hunt, "--plain-input", "--", *LOADER, "from-zero")[0] == 0
