"""Upgrades a cluster of the last release one node at a time, while `trial torture` checks what its clients see.

RELEASED_BROKER can name a binary of that release. Otherwise, it is built.
"""

import os
import subprocess
import time
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient
from share_groups import start_at_the_beginning, tool, write
from testbed import BROKER, Process, run, until

pytestmark = pytest.mark.long

RELEASE = "1d0bb619"
ROOT = Path(__file__).resolve().parents[4]
SECONDS = 90


def released_broker() -> str:
    """Builds it, unless an earlier run has."""
    folder = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / f"release-{RELEASE}"
    binary = folder / "target/debug/broker"
    if not binary.exists():
        folder.mkdir(parents=True, exist_ok=True)
        run(["tar", "-x", "-C", str(folder)], stdin=run(["git", "-C", str(ROOT), "archive", RELEASE]).stdout)
        build = ["cargo", "build", "--quiet", "--locked", "-p", "broker-server", "--bin", "broker", "--target-dir", "target"]
        subprocess.run(build, cwd=folder, check=True)
    return str(binary)


@pytest.fixture(scope="module")
def cluster(running_cluster):
    with running_cluster(binary=os.environ.get("RELEASED_BROKER") or released_broker()) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def upgraded(cluster):
    """Upgrades each node, and returns the process of `trial torture` when it has ended."""
    history = cluster.folder / "history"
    args = ["torture", "--bootstrap", cluster.bootstrap, "--time", f"{SECONDS}s", "--out", str(history)]
    torture = Process("torture", [os.environ["TRIAL"], *args], cluster.folder)
    began = time.monotonic()

    def topics() -> list[str]:
        return sorted({log.name.rsplit("-", 1)[0] for log in cluster.dir(1).glob("*-0")} - {"__cluster_metadata"})

    try:
        until(60, "groups and transactions run", lambda: {"__consumer_offsets", "__transaction_state"} <= set(topics()))
        for node in (1, 2, 3):
            time.sleep(8)
            assert cluster.processes[node].end() == 0, cluster.processes[node].last_error()
            cluster.binaries[node] = BROKER
            cluster.restart(node)
            cluster.await_isr(topics())
        assert time.monotonic() - began < SECONDS, "the clients had ended before the last node was upgraded"
        torture.end(None, seconds=600)
    finally:
        torture.process.kill()
    return torture


def test_a_cluster_of_the_last_release_loses_nothing_in_a_rolling_upgrade(cluster, upgraded):
    assert upgraded.process.returncode == 0, (cluster.folder / "torture.out").read_text() + upgraded.last_error()


def test_share_groups_work_after_the_upgrade(cluster, upgraded):
    start_at_the_beginning(AdminClient({"bootstrap.servers": cluster.bootstrap}), "workers")
    write(cluster, "jobs", [4711])
    printed = tool(cluster, "console-share-consumer", "--topic", "jobs", "--group", "workers", "--max-messages", "1")
    assert "4711" in printed, printed
