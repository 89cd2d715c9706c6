"""What moving a partition costs, beside Apache Kafka. It prints figures and checks none, so BROKER should be a release build."""

import contextlib
import json
import shutil
import statistics
import time
from pathlib import Path

import confluent_kafka
from compare import Cluster
from confluent_kafka.admin import AdminClient, NewTopic
from testbed import expect, java, until

RECORD, RECORDS = 1 << 14, 1 << 16
ROUNDS = 5
THROTTLE = 32 << 20


def size(cluster: Cluster, node: int) -> int:
    total = 0
    for segment in (cluster.folder / str(node) / "moved-0").glob("*.log"):
        with contextlib.suppress(FileNotFoundError):
            total += segment.stat().st_size
    return total


def move(cluster: Cluster, admin: AdminClient, node: int, *args: str) -> None:
    plan = cluster.folder / "plan.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "moved", "partition": 0, "replicas": [node]}]}))
    java("reassign-partitions", "--bootstrap-server", cluster.bootstrap, "--reassignment-json-file", str(plan), "--execute", *args)
    if not args:
        await_move(cluster, admin, node)


def await_move(cluster: Cluster, admin: AdminClient, node: int) -> None:
    until(600, "the log is copied", lambda: size(cluster, node) >= RECORD * RECORDS)
    until(60, "the move ends", lambda: admin.list_topics(timeout=10).topics["moved"].partitions[0].replicas == [node])


def measure(cluster: Cluster) -> tuple[float, float]:
    """The median CPU time of the last three moves, and the rate of a throttled one relative to its throttle."""
    cluster.start()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    topic = NewTopic("moved", 1, replica_assignment=[[1]], config={"min.insync.replicas": "1"})
    admin.create_topics([topic])["moved"].result(60)
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    for number in range(RECORDS):
        producer.produce("moved", bytes(RECORD))
        if number % 4096 == 4095:
            expect(producer.flush(300) == 0, "records are left in the producer")
    costs = []
    for turn in range(1, ROUNDS + 1):
        began = cluster.cpu()
        move(cluster, admin, turn % 3 + 1)
        costs.append(cluster.cpu() - began)
    node = (ROUNDS + 1) % 3 + 1
    move(cluster, admin, node, "--throttle", str(THROTTLE))
    began, copied = time.monotonic(), size(cluster, node)
    await_move(cluster, admin, node)
    rate = (size(cluster, node) - copied) / (time.monotonic() - began)
    return statistics.median(costs[-3:]), rate / THROTTLE


def move_cost(folder: Path) -> None:
    figures = []
    for name in ("ours", "kafka"):
        (folder / name).mkdir()
        cluster = Cluster(name, folder / name)
        try:
            figures.append(measure(cluster))
        finally:
            cluster.stop()
        shutil.rmtree(cluster.folder)
    (ours, our_rate), (kafka, its_rate) = figures
    print(f"moving 1 GiB: {ours:.2f} CPU-s, Kafka {kafka:.2f}, ratio {ours / kafka:.2f}")
    print(f"rate of a move with a throttle of {THROTTLE >> 20} MiB/s: {our_rate:.1%} of it, Kafka {its_rate:.1%}")
