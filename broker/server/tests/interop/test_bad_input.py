"""`broker` refuses invalid settings and unusable directories, and names the cause."""

import socket

import pytest
from testbed import BROKER, Processes, run

pytestmark = pytest.mark.part("bad-input")


@pytest.fixture(scope="module")
def cluster(folder):
    """Three formatted nodes that have not started."""
    cluster = Processes(folder)
    yield cluster
    cluster.kill()


def refused(args, *words, code=1):
    done = run([BROKER, *args], ok=False, timeout=20)
    output = done.stderr.decode()
    assert done.returncode == code, f"exit {done.returncode} {output}"
    assert all(word in output for word in words), f"wanted {words} in {output}"
    assert "panicked" not in output, output


def start(cluster, *overrides):
    flags = [flag for override in overrides for flag in ("--override", override)]
    return ["start", "-c", str(cluster.properties(1)), "--log", "off", *flags]


def test_invalid_values_are_rejected_with_the_key_and_the_allowed_values(cluster):
    refused(start(cluster, "num.partitions=0"), "num.partitions", "`0`", "1 or more")
    refused(start(cluster, "process.roles=king"), "process.roles", "`king`", "broker, controller")
    refused(start(cluster, "nonsense"), "nonsense", "KEY=VALUE")
    refused(["start", "-c", "/no/such/file"], "/no/such/file")


def test_an_unformatted_directory_is_rejected_and_not_changed(cluster, folder):
    empty = folder / "empty"
    refused(start(cluster, f"log.dirs={empty}"), str(empty), "not formatted", "broker format")
    assert not empty.exists(), "the directory was made"


def test_a_directory_cannot_be_formatted_twice(cluster):
    args = ["format", "-t", cluster.cluster_id, "-c", str(cluster.properties(1))]
    refused(args, "already formatted", "--ignore-formatted")
    run([BROKER, *args, "--ignore-formatted"])


def test_the_directory_of_another_node_is_rejected(cluster):
    refused(start(cluster, "node.id=2"), "formatted for node 1", "node.id is 2")


def test_a_damaged_meta_properties_is_rejected(cluster):
    meta = cluster.dir(1) / "meta.properties"
    kept = meta.read_bytes()
    meta.write_bytes(b"\x00\xff version=what")
    refused(start(cluster), "meta.properties")
    assert meta.read_bytes() == b"\x00\xff version=what", "changed"
    meta.write_bytes(kept)


def test_a_directory_or_port_that_is_in_use_is_rejected(cluster):
    cluster.start()
    refused(start(cluster), "in use by another process")
    refused(["dev", "--port", str(cluster.ports[0])], str(cluster.ports[0]), "--port")
    cluster.stop()
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", cluster.ports[0]))
        taken.listen()
        refused(start(cluster), "cannot listen", str(cluster.ports[0]))
