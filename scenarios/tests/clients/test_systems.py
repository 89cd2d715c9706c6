"""The example shop, the checks without a script, and two SDKs for assertions."""

import os
import shlex
import shutil
import subprocess
import sys

import pytest
from trials import EXAMPLES, NEWEST, PROGRAMS, long, rate, shop_path, trial

SHOP = ["--feed", "orders", "--system", EXAMPLES / "shop" / "shop.toml"]
TOTALS = ["--records", 30, "--", sys.executable, PROGRAMS / "totals.py"]


@pytest.fixture(scope="module")
def folder(folder):
    (folder / "calm.toml").write_text('name = "calm"\ndefaults = "short"\n')
    (folder / "kill.toml").write_text(
        'name = "kill"\ndefaults = "short"\nstep = [{ on = { event = "response", api = "OffsetCommit" }, kill-command = { down = "50s" } }]\n'
    )
    return folder


@pytest.mark.rate
@pytest.mark.parametrize("mistake", ["dual-write", "not-idempotent", "commit-first", "outbox-cursor", "zombie"])
def test_hunt_finds_each_mistake_of_the_shop_and_its_line_repeats_the_run(folder, mistake):
    variables = {"PATH": shop_path(), "MISTAKE": mistake}
    code, found, _ = trial(folder, "hunt", "--runs", 100, "--fail-fast", "--tries", 1, *SHOP, **variables)
    assert code == 10 and [failure["check"] for failure in found["failures"]] == ["own-check"], found["failures"]
    witness = found["failures"][0]["witness"]
    assert ("booked twice" if mistake == "not-idempotent" else "not booked") in witness["why"]
    print(mistake, found["runs"], witness["why"])

    code, again, _ = trial(folder, *shlex.split(witness["reproduce"])[1:], **variables)
    assert (code, again["fingerprint"]) == (10, witness["fingerprint"])


@pytest.mark.parametrize(("runs", "flags"), [(2, []), rate(300, []), long(1, ["--kafka", NEWEST])])
def test_the_correct_shop_passes(folder, runs, flags):
    code, found, _ = trial(folder, "hunt", "--runs", runs, *flags, *SHOP, PATH=shop_path())
    assert code == 0 and found["verdicts"] == {"pass": runs + 1}, found["failures"]


@pytest.mark.parametrize(("scenario", "mode", "wanted", "phrase"), [
    ("kill.toml", "counts", 10, ", not 15"),
    ("calm.toml", "stamps", 11, "two runs without faults already differ"),
])
def test_a_wrong_total_is_not_the_same_result(folder, scenario, mode, wanted, phrase):
    code, report, _ = trial(folder, "run", scenario, "--seed", 1, "--copies", "in:out", "--expect", "same-result", *TOTALS, mode)
    assert code == wanted and phrase in str([report["failure"], report["reasons"]]), report["reasons"]


@pytest.mark.parametrize(("outputs", "wanted"), [("even,odd", 0), ("even,dead", 10)])
def test_a_copy_may_be_in_any_output(folder, outputs, wanted):
    code, report, _ = trial(folder, "run", "calm.toml", "--copies", f"in:{outputs}", "--expect", "exactly-once", *TOTALS, "sorts")
    assert code == wanted, report["reasons"]


@pytest.mark.parametrize("language", ["Python", long("Go")])
def test_the_assertions_of_an_sdk_are_judged(folder, language):
    command = [*TOTALS, "asserts"]
    if language == "Go":
        build = ["go", "build", "-buildvcs=false", "-o", folder / "asserts"]
        subprocess.run(build, cwd=PROGRAMS / "asserts", env={**os.environ, "CGO_ENABLED": "1"}, check=True)
        command = ["--", folder / "asserts"]
    code, found, _ = trial(folder, "explore", "calm.toml", "--runs", 1, "--no-shrink", "--feed", "in", *command)
    assert code == 10 and [failure["check"] for failure in found["failures"]] == ["assertions: a total is small"]
    assert found["assertions_never_held"] == ["a total is large"]


@pytest.mark.long
def test_a_hunt_counts_what_the_application_has_reached(folder):
    command = ["--feed", "in", "--records", 200, *TOTALS[2:], "counts"]
    code, found, _ = trial(folder, "hunt", "--campaign", 2, "--runs", 3, *command)
    assert code == 0, found["failures"]
    assert [one["signals"] for one in found["reach"]["features"] if one["feature"] == "application"] == [2], "both assertions have held"


@pytest.mark.parametrize("runs", [long(2), rate(50)])
def test_the_spring_example_passes(folder, runs):
    shutil.copytree(EXAMPLES / "spring", folder / "spring")
    subprocess.run(["mvn", "-B", "-q", "package"], cwd=folder / "spring", check=True)
    hunt = ["hunt", "--runs", runs, "--input", "orders.jsonl", "--system", "orders.toml"]
    code, found, _ = trial(folder / "spring", *hunt, PATH=shop_path())
    assert code == 0 and found["verdicts"] == {"pass": runs + 1}, found["failures"]
