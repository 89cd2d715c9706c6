"""Images in the shape of the popular ones run as containers. Building them takes minutes, so only `.ci/run all` has these tests."""

import hashlib
import json
import os
import pathlib
import re
import shlex
import shutil
import stat
import subprocess
import sys

import pytest
from trials import NEWEST, ROOT, trial

pytestmark = pytest.mark.long

SOURCES = ROOT / "scenarios" / "tests" / "images"
HOME = pathlib.Path(os.environ["KAFKA_LIBS"]).parents[1] / "images"
COPIES = ["--copies", "in:out", "--expect", "at-least-once", "--records", 30]
KILL = 'name = "one"\ndefaults = "short"\n[[step]]\non = { event = "response", api = "Produce" }\nreplace-command = {}\n'
# What a run adds to the files of an image, with the mount point of a volume.
GIVEN = r"(^| )/((proc|sys|dev|bb|kafka-trial)\b|(etc|.*/data)? |etc/(host|resolv|nsswitch|mtab))"
HUNT = ["hunt", "--fail-fast", "--tries", 1]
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


def describe(root, path):
    """The lines that `stat` and `md5sum` print for a file. Only root unpacks files with their owners."""
    status = path.lstat()
    owner = f" {status.st_uid}:{status.st_gid}" if os.geteuid() == 0 else ""
    lines = [f"/{path.relative_to(root)} {status.st_mode:x}{owner}"]
    if stat.S_ISREG(status.st_mode):
        lines.append(f"{hashlib.md5(path.read_bytes()).hexdigest()} /{path.relative_to(root)}")
    return lines


@pytest.mark.parametrize("name", ["postgres", "musl", "go"])
def test_a_guest_sees_the_files_that_umoci_unpacks(folder, name):
    form = "%n %f %u:%g" if os.geteuid() == 0 else "%n %f"
    script = f"$0 find / -xdev -exec $0 stat -c '{form}' {{}} +; $0 find / -xdev -type f -exec $0 md5sum {{}} +"
    app = {
        "image": f"trial/{name}:1",
        "user": "0",
        "entrypoint": ["/bb/busybox", "sh", "-c", script.replace("$0", "/bb/busybox")],
        "volumes": [f"{shutil.which('busybox')}:/bb/busybox"],
    }
    (folder / "list.yaml").write_text(json.dumps({"services": {"kafka": {"image": "apache/kafka"}, "app": app}}))
    (folder / "calm.toml").write_text('name = "calm"')
    trial(folder, "run", "calm.toml", "--compose", "list.yaml", *images(name), "--out", "run")
    seen = {" ".join(line.split()[1:]) for line in (folder / "run/service-app.log").read_text().splitlines()}

    rootless, root = [] if os.geteuid() == 0 else ["--rootless"], folder / "unpacked/rootfs"
    subprocess.run(["umoci", "unpack", *rootless, "--image", f"{HOME}/oci:trial/{name}:1", root.parent], check=True)
    paths = [pathlib.Path(parent, name) for parent, folders, files in os.walk(root) for name in folders + files]
    unpacked = {line for path in paths for line in describe(root, path)}
    assert unpacked and not {line for line in seen ^ unpacked if not re.search(GIVEN, line)}


def test_a_threaded_server_on_musl_drops_its_privileges_and_keeps_its_volume(folder):
    (folder / "one.toml").write_text('name = "one"\ndefaults = "short"\n[[step]]\nat = "2s"\nreplace-command = { service = "counter" }')
    (folder / "app.toml").write_text("""
        service.counter = { image = "trial/musl:1", port = 8080 }
        service.load = { image = "trial/musl:1", command = "nc counter 8080; sleep 20", after = ["counter"], once = true }
        check.command = "bash -c 'cat < /dev/tcp/counter/8080' | grep 'count=2 uid=100 gid=100 pid=1'"
    """)
    code, run, _ = trial(folder, "run", "one.toml", "--system", "app.toml", *images("musl"))
    assert code == 0, run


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
