"""An application in a share group copies a topic while the brokers refuse its writes."""

import sys

from trials import COPIES, EXAMPLES, trial


def copy(folder, *mistake):
    refusal = "refuse-requests = { api = 'Produce', error = 'INVALID_RECORD' }"
    (folder / "refusal.toml").write_text(f"name = 'refusal'\ndefaults = 'short'\n[[step]]\nat = '0s'\n{refusal}\n")
    arguments = ["run", "refusal.toml", "--seed", 1, "--no-files", "--records", 50, *COPIES, "at-least-once", "--"]
    return trial(folder, *arguments, sys.executable, EXAMPLES / "applications" / "billing_queue.py", *mistake)


def test_a_program_that_releases_what_it_could_not_write_passes(tmp_path):
    code, report, _ = copy(tmp_path)
    assert code == 0 and "A member released them" in str(report), (report["reasons"], report["violations"])


def test_a_program_that_accepts_first_loses_records(tmp_path):
    code, report, _ = copy(tmp_path, "accept-first")
    assert code == 10 and "copies-complete" in str(report), (report["reasons"], report["violations"])
