"""What `.ci/run all` remembers, with two stages in a repository of their own, and how a stage counts a skipped test."""

import subprocess
import sys

import pytest
from strict import FORBIDS_SKIPS
from trials import ROOT

# The stage `flaky` fails while its file exists.
SCRIPT = f"""set -euo pipefail
work=$(mktemp -d -p ..)
. {ROOT}/.ci/stages.sh
remember_in ../memory
good() {{ echo "ran good $1"; passed=2; }}
flaky() {{ echo "ran flaky with $seed"; [ ! -e ../broken ]; }}
edits() {{ echo "ran edits"; touch edited; }}
stages "$@"
summarize
"""


class Project:
    def __init__(self, folder):
        self.folder, self.broken, self.seed = folder / "project", folder / "broken", folder / "memory/seeds/flaky"
        self.folder.mkdir()
        subprocess.run(["git", "init", "-q"], cwd=self.folder, check=True)
        self.commit()

    def commit(self):
        words = ["-c", "user.name=ci", "-c", "user.email=", "commit", "-q", "--allow-empty", "-m", "Change nothing"]
        subprocess.run(["git", *words], cwd=self.folder, check=True)

    def check(self, code, stages=("good:part", "flaky")):
        command = ["bash", "-c", SCRIPT, "run", *stages]
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def test_a_call_goes_on_with_the_stages_that_have_not_passed_on_this_commit(project):
    project.broken.touch()
    assert "ran good part" in project.check(1)
    project.broken.unlink()
    second = project.check(0)
    assert "ran good" not in second and "ran flaky" in second and "2 passed, 0 failed" in second
    assert "ran" not in project.check(0)

    project.commit()
    assert "ran good" in project.check(0)


def test_a_stage_keeps_its_seed_until_it_passes(project):
    project.broken.touch()
    first = project.check(1)
    assert f"with {project.seed.read_text()}" in first

    project.seed.write_text("7\n")
    project.commit()
    assert "with 7\n" in project.check(1)
    project.broken.unlink()
    assert "with 7\n" in project.check(0)
    project.commit()
    assert "with 7\n" not in project.check(0)


def test_changed_files_neither_use_nor_make_a_memory(project):
    (project.folder / "edited").touch()
    project.check(0)
    (project.folder / "edited").unlink()
    assert "ran good" in project.check(0)
    (project.folder / "edited").touch()
    assert "ran good" in project.check(0)

    (project.folder / "edited").unlink()
    assert "not all of one commit" in project.check(0, ["edits"])
    (project.folder / "edited").unlink()
    assert "ran edits" in project.check(0, ["edits"])


@pytest.mark.parametrize(("body", "fails"), [("pass", False), ("pytest.skip('Java is missing')", FORBIDS_SKIPS)])
def test_a_skipped_test_fails_on_the_fully_supported_platform(tmp_path, body, fails):
    file = tmp_path / "test_subject.py"
    file.write_text(f"import pytest\ndef test_subject():\n    {body}\n")
    command = [sys.executable, "-B", "-m", "pytest", "-c", ROOT / ".ci/pytest.ini", file]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (done.returncode, "a test was skipped" in done.stdout) == (int(fails), fails), done.stdout + done.stderr
