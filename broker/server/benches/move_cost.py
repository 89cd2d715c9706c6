"""What moving a partition costs, beside Apache Kafka. It prints figures and checks none, so BROKER should be a release build."""

import contextlib
import itertools
import json
import shutil
import time
from pathlib import Path

import confluent_kafka
from compare import Cluster, cpu_seconds, warm_rounds
from confluent_kafka.admin import AdminClient, NewTopic
from loads import measured
from tables import print_table
from testbed import java, until

RECORD, RECORDS = 1 << 14, 1 << 16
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


def measure(cluster: Cluster) -> tuple[float | None, float]:
    """The CPU time of a move, and the rate of a throttled one relative to its throttle."""
    cluster.start()
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    topic = NewTopic("moved", 1, replica_assignment=[[1]], config={"min.insync.replicas": "1"})
    admin.create_topics([topic])["moved"].result(60)
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    for number in range(RECORDS):
        producer.produce("moved", bytes(RECORD))
        if number % 4096 == 4095:
            assert producer.flush(300) == 0, "records are left in the producer"
    targets = itertools.cycle([2, 3, 1])

    def move_on() -> int:
        move(cluster, admin, next(targets))
        return RECORDS

    rounds = warm_rounds(cluster.name, "moving", (measured(cluster, move_on) for _ in itertools.count()))
    node = next(targets)
    move(cluster, admin, node, "--throttle", str(THROTTLE))
    began, copied = time.monotonic(), size(cluster, node)
    await_move(cluster, admin, node)
    rate = (size(cluster, node) - copied) / (time.monotonic() - began)
    return cpu_seconds(rounds, RECORDS), rate / THROTTLE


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
    print_table({"moving 1 GiB, CPU-seconds": (ours, kafka),
                 f"rate of a move, as a share of its throttle of {THROTTLE >> 20} MiB/s": (our_rate, its_rate)})
