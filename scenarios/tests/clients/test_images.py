"""Images in the shape of the popular ones run as containers. Building them takes minutes, so only `.ci/run all` has these tests."""

import os
import pathlib
import shlex
import shutil
import subprocess
import sys

import pytest
from trials import NEWEST, ROOT, trial

SOURCES = ROOT / "scenarios" / "tests" / "images"
HOME = pathlib.Path(os.environ["KAFKA_LIBS"]).parents[1] / "images"
COPIES = ["--copies", "in:out", "--expect", "at-least-once", "--records", 30]
KILL = 'name = "one"\n[[step]]\non = { event = "response", api = "Produce" }\nreplace-command = {}\n'
HUNT = ["hunt", "--simulated", "--fail-fast", "--tries", 1]
STORE = ["--compose", "compose.yaml", "--feed", "orders", "--records", 60, "--check", shlex.join([sys.executable, "check.py"])]


def images(*names):
    subprocess.run([SOURCES / "build", HOME, *names], check=True)
    return ["--images", HOME / "oci"]


@pytest.fixture
def folder(tmp_path):
    shutil.copytree(SOURCES, tmp_path, dirs_exist_ok=True)
    (tmp_path / "one.toml").write_text(KILL)
    return tmp_path


@pytest.mark.parametrize("name", ["jvm", "node", "python", "go"])
def test_a_copier_survives_a_new_container_and_both_formats_give_the_same_run(folder, name):
    (folder / "app.toml").write_text(f"service.app.image = 'trial/{name}:1'")
    runs = [
        trial(folder, "run", "one.toml", "--seed", 1, *COPIES, "--system", "app.toml", *source)
        for source in (images(name), ["--images", HOME / f"{name}.tar"])
    ]
    assert [code for code, _, _ in runs] == [0, 0], runs[0][1]
    assert runs[0][1]["fingerprint"] == runs[1][1]["fingerprint"]


@pytest.mark.parametrize("name", ["postgres", "musl", "go"])
def test_a_guest_sees_the_files_that_umoci_unpacks(folder, name):
    listing = "find . -xdev | grep -vE '^./(proc|sys|dev|bb|kafka-trial|etc$|etc/(host|resolv|nsswitch|mtab))' | sort | xargs stat -c"
    form = "'%n %f %u:%g'" if os.geteuid() == 0 else "'%n %f'"
    script = f"{listing} {form} | md5sum; find . -xdev -type f | grep -E '^./(usr|bin|lib|[a-z]*$)' | grep -v ^./bb | sort | xargs cat | md5sum"
    script = " ".join(f"BB {word}" if word in ("find", "grep", "sort", "xargs", "stat", "md5sum", "md5sum;", "cat") else word for word in script.split(" "))
    source, busybox = images(name), shutil.which("busybox")
    (folder / "list.sh").write_text("cd /; " + script.replace("BB", "/bb/busybox"))
    (folder / "list.yaml").write_text(f"""
        services:
          kafka: {{ image: apache/kafka }}
          app:
            image: trial/{name}:1
            user: root
            entrypoint: [/bb/busybox, sh, /bb/list.sh]
            volumes: ["{busybox}:/bb/busybox", "./list.sh:/bb/list.sh"]
    """.replace("user: root", "user: '0'"))
    (folder / "calm.toml").write_text('name = "calm"')
    trial(folder, "run", "calm.toml", "--compose", "list.yaml", *source, "--out", "run")

    rootless = [] if os.geteuid() == 0 else ["--rootless"]
    subprocess.run(["umoci", "unpack", *rootless, "--image", f"{HOME}/oci:trial/{name}:1", folder / "unpacked"], check=True)
    expected = subprocess.check_output(script.replace("BB", busybox), shell=True, cwd=folder / "unpacked/rootfs", text=True)
    printed = [line.split()[-2] for line in (folder / "run/command.log").read_text().splitlines()]
    assert printed == [line.split()[0] for line in expected.splitlines()]


@pytest.mark.parametrize(("mistake", "fault"), [("commit-first", None), ("local-file", "replace-command")])
def test_a_hunt_finds_a_mistake_and_a_new_process_repeats_it(folder, mistake, fault):
    source = images("postgres", "valkey", "python")
    code, hunt, _ = trial(folder, *HUNT, *STORE, *source, MISTAKE=mistake)
    assert code == 10, hunt
    failure = hunt["failures"][0]
    assert not fault or fault in (folder / failure["folder"] / "scenario.toml").read_text()
    code, run, _ = trial(folder, *shlex.split(failure["witness"]["reproduce"])[1:], MISTAKE=mistake)
    assert (code, run["fingerprint"]) == (10, failure["witness"]["fingerprint"])


def test_the_correct_service_passes_a_hunt(folder):
    code, hunt, _ = trial(folder, *HUNT, *STORE, *images("postgres", "valkey", "python"), "--no-file-flags")
    assert code == 0, hunt


def test_apache_kafka_replaces_the_broker(folder):
    (folder / "one.toml").write_text(KILL.replace("Produce", "OffsetCommit"))
    code, run, _ = trial(folder, "run", "one.toml", "--seed", 1, "--kafka", NEWEST, *STORE, *images("postgres", "valkey", "python"))
    assert code == 0, run
