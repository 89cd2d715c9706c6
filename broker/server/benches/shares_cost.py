"""What share groups cost, beside Apache Kafka. It prints figures and checks none, so BROKER should be a release build."""

import contextlib
import functools
import itertools
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import confluent_kafka
from compare import cpu_seconds, warm_rounds
from loads import Round, measured
from share_groups import QUICK, start_at_the_beginning
from single import Single
from tables import print_table

RECORDS = 2_000_000
SETTINGS = [*QUICK, *(f"share.coordinator.state.topic.{key}=1" for key in ("replication.factor", "min.isr"))]


def fill(node: Single) -> None:
    node.create("jobs", {}, 4)
    producer = confluent_kafka.Producer(node.config(batch_num_messages=100, enable_idempotence=True))
    for number in range(RECORDS):
        producer.produce("jobs", bytes(100), partition=number % 4)
        if number % 50_000 == 49_999:
            assert producer.flush(300) == 0, "records are left in the producer"


def accept_all(node: Single, group: str, members: int) -> int:
    counts = [0] * members

    def work(member: int) -> None:
        with contextlib.closing(confluent_kafka.ShareConsumer(node.config(group_id=group))) as consumer:
            consumer.subscribe(["jobs"])
            while sum(counts) < RECORDS:
                counts[member] += len(consumer.poll(0.2))
            consumer.commit_sync()

    start_at_the_beginning(node.admin, group)
    with ThreadPoolExecutor(members) as pool:
        list(pool.map(work, range(members)))
    return RECORDS


def rounds(node: Single, members: int) -> Iterator[Round]:
    for number in itertools.count():
        yield measured(node, functools.partial(accept_all, node, f"{members}-{number}", members))


def cpu(name: str, folder: Path) -> list[float | None]:
    with Single(name, folder, SETTINGS) as node:
        fill(node)
        return [cpu_seconds(warm_rounds(name, f"{count} members", rounds(node, count)), 1_000_000) for count in (4, 40)]


def shares_cost(folder: Path) -> None:
    few, many = zip(*(cpu(name, folder / name) for name in ("ours", "kafka")), strict=True)
    print_table({"a million accepted records with 4 members, CPU-seconds": few, "the same with 40 members": many})
