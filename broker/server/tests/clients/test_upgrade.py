"""Upgrades a cluster of the last release one node at a time, while `trial torture` checks what its clients see."""

import os
import subprocess
import time
from pathlib import Path

from confluent_kafka.admin import AdminClient
from shares import start_at_the_beginning, tool, write
from testbed import BROKER, TALLY, Process, Processes, expect, run, until

RELEASE = "7e3fd76"
ROOT = Path(__file__).resolve().parent.parent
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


def upgrade(cluster: Processes) -> str:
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
            expect(cluster.processes[node].end() == 0, cluster.processes[node].last_error())
            cluster.binaries[node] = BROKER
            cluster.restart(node)
            cluster.await_isr(topics())
        expect(time.monotonic() - began < SECONDS, "the clients had ended before the last node was upgraded")
        code = torture.end(None, seconds=600)
    finally:
        torture.process.kill()
    output = (cluster.folder / "torture.out").read_text()
    expect(code == 0, output, torture.last_error())
    return output.splitlines()[0].rsplit("·", 1)[-1].strip()


def new_groups(cluster: Processes) -> None:
    start_at_the_beginning(AdminClient({"bootstrap.servers": cluster.bootstrap}), "workers")
    write(cluster, "jobs", [4711])
    printed = tool(cluster, "console-share-consumer", "--topic", "jobs", "--group", "workers", "--max-messages", "1")
    expect("4711" in printed, printed)


def upgrade_checks(folder: Path) -> None:
    cluster = Processes(folder, binary=released_broker())
    cluster.start()
    try:
        TALLY.check(f"upgrade: a cluster of {RELEASE} loses nothing in a rolling upgrade", upgrade, cluster)
        TALLY.check("upgrade: share groups work afterwards", new_groups, cluster)
    finally:
        cluster.kill()
