"""A failure of a real client travels to another checkout, and the manual's page on it works."""

import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import confluent_kafka
import pytest
from test_manual import assert_runs, commands
from trials import FINDINGS, NEWEST, PROGRAMS, ROOT, trial

PAGE = "docs/REPLAY.md"


def checkout(folder):
    """Has the program, and a new virtualenv whose caches have its own path and time."""
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", folder / "venv"], check=True)
    [packages] = folder.glob("venv/lib/*/site-packages")
    for part in Path(confluent_kafka.__file__).parents[1].glob("confluent_kafka*"):
        shutil.copytree(part, packages / part.name, ignore=shutil.ignore_patterns("__pycache__"), copy_function=shutil.copy)
    subprocess.run([folder / "venv/bin/python", "-E", "-c", "import confluent_kafka"], check=True)
    shutil.copy(PROGRAMS / "racing_workers.py", folder)
    return ["--", folder / "venv/bin/python", "-m", "racing_workers"]


def test_a_race_repeats_in_another_checkout_and_from_its_bundle(tmp_path):
    ci, own = tmp_path / "ci", tmp_path / "a-longer-name"
    command = checkout(ci)
    subprocess.run([sys.executable, "-m", "compileall", "-ql", ci], check=True)
    search = ["--runs", 60, "--fail-fast", "--no-shrink", "--records", 30, "--copies", "in:out", "--expect", "at-least-once"]
    code, found, _ = trial(ci, "explore", FINDINGS / "one-broker.toml", *search, *command, HOME="/ci", CI="true", JOB_ID="17")
    assert code == 10, found["verdicts"]
    [failure] = found["failures"]
    assert shlex.split(failure["test_fix"])[1] == "explore"

    assert trial(ci, "pack", failure["folder"], "--out", tmp_path / "run.tar")[0] == 0
    shutil.copytree(ci / failure["folder"], tmp_path / "run")
    shutil.rmtree(ci)
    for arguments in [["--bundle", tmp_path / "run.tar", *command], [tmp_path / "run", *checkout(own)]]:
        code, again, errors = trial(own, "replay", *arguments, LANG="de_DE.UTF-8", TZ="Asia/Tokyo", USER="ann")
        assert (code, again["fingerprint"]) == (10, failure["witness"]["fingerprint"]), errors


@pytest.mark.long
def test_the_page_goes_from_a_red_job_to_its_fix(tmp_path):
    for name, content in re.findall(r"ave \w+ as `(\S+)`:\n\n```\w+\n(.*?)```", (ROOT / PAGE).read_text(), re.DOTALL):
        (tmp_path / name).write_text(content)

    *examining, fixed = commands(PAGE)
    for command, shown in examining:
        assert_runs(tmp_path, command, shown)
    program = tmp_path / "sink.py"
    program.write_text(program.read_text().replace("(id)", "(id primary key on conflict ignore)"))
    assert_runs(tmp_path, *fixed)


@pytest.mark.long
def test_a_node_of_apache_kafka_shows_its_stacks_and_repeats_without_java(tmp_path):
    kafka = ["--kafka", NEWEST]
    code, first, _ = trial(tmp_path, "run", PROGRAMS / "one-node.toml", "--seed", 1, "--out", "run", *kafka)
    assert code == 0, first["reasons"]
    code, _, printed = trial(tmp_path, "replay", "run", *kafka, "--signal", "QUIT@0.5s", "--exec", "ls /data@0.5s")
    assert code == 0 and "kafka.server.KafkaRequestHandler.run" in printed and "meta.properties" in printed, printed[-2000:]

    assert trial(tmp_path, "pack", "run", "--out", "run.tar")[1]["files_left_out"] == {}
    nothing = str(tmp_path / "nothing")
    code, again, errors = trial(tmp_path, "replay", "--bundle", "run.tar", *kafka, PATH=nothing, JAVA_HOME=nothing, XDG_CACHE_HOME=nothing)
    assert (code, again["fingerprint"]) == (0, first["fingerprint"]), errors
    assert not Path(nothing).exists()
