"""What tiered storage costs, beside Apache Kafka. It prints figures and checks none, so BROKER should be a release build."""

import functools
import itertools
import os
import shutil
import signal
import statistics
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import confluent_kafka
from compare import cpu_seconds, warm_rounds
from loads import Round, measured
from object_store import SETTINGS, TIERED, Minio
from single import Single
from tables import print_table
from testbed import run, until

RECORD, RECORDS = 1 << 14, 1 << 16
ONE_REPLICA = [f"rlmm.config.remote.log.metadata.topic.{key}=1" for key in ("replication.factor", "min.isr")]


def with_folder(name: str, folder: Path) -> Single:
    (store := folder / f"{name}-store").mkdir(parents=True)
    plug_in = [
        "remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
        f"remote.log.storage.manager.class.path={os.environ['TIERED_PLUG_IN']}",
        "remote.log.metadata.manager.listener.name=PLAINTEXT",
    ]
    settings = [*SETTINGS, *ONE_REPLICA, f"rsm.config.dir={store}", "log.retention.check.interval.ms=200"]
    return Single(name, folder, settings + plug_in * (name == "kafka"))


def fill(node: Single, topic: str, segment_mib: int, records: int = RECORDS) -> None:
    node.create(topic, {"segment.bytes": str(segment_mib << 20)})
    producer = confluent_kafka.Producer(node.config(enable_idempotence=True))
    for number in range(records):
        producer.produce(topic, bytes(RECORD))
        if number % 4096 == 4095:
            assert producer.flush(300) == 0, "records are left in the producer"


def offload(node: Single, topic: str, records: int = RECORDS) -> None:
    node.alter(topic, TIERED)
    files = (node.data / f"{topic}-0").glob
    until(600, "the segments leave the disk", lambda: [int(one.stem) for one in files("*.log")] == [records])


def kcat(node: Single, topic: str) -> list[str]:
    return ["kcat", "-C", "-b", node.bootstrap, "-t", topic, "-o", "beginning", "-e", "-q", "-f", "."]


def copy_and_read(node: Single, topic: str) -> int:
    offload(node, topic)
    assert len(run(kcat(node, topic), timeout=600).stdout) == RECORDS, "records are missing"
    return RECORDS


def rounds(node: Single) -> Iterator[Round]:
    for topic in map("log{}".format, itertools.count()):
        fill(node, topic, 64)
        yield measured(node, functools.partial(copy_and_read, node, topic))
        node.admin.delete_topics([topic])[topic].result(60)


def cpu(name: str, folder: Path) -> float | None:
    with with_folder(name, folder) as node:
        last = warm_rounds(name, "tiering", rounds(node))
    shutil.rmtree(folder)
    seconds: float | None = cpu_seconds(last, RECORDS)
    return seconds


def memory(folder: Path, segment_mib: int) -> float:
    with with_folder("ours", folder) as node:
        fill(node, "log", segment_mib)
    with node:
        copy_and_read(node, "log")
        peak: float = node.peak_mib()
    shutil.rmtree(folder)
    return peak


def round_trip_ms(node: Single, topic: str) -> float:
    """The median time from writing a record to reading it. Meanwhile, closed segments are due to be copied."""
    node.create(topic, {"remote.storage.enable": "true", "segment.bytes": str(1 << 20)})
    producer = confluent_kafka.Producer(node.config(linger_ms=0))
    consumer = confluent_kafka.Consumer(node.config(group_id="unused", enable_auto_commit=False))
    consumer.assign([confluent_kafka.TopicPartition(topic, 0, 0)])
    times = []
    for _ in range(20_000):
        began = time.monotonic()
        producer.produce(topic, bytes(1000))
        assert consumer.poll(60) is not None, "a record is missing"
        times.append(time.monotonic() - began)
    consumer.close()
    return statistics.median(times) * 1000


def round_trips(folder: Path) -> tuple[float, float]:
    """With a store that hangs while a consumer waits for it, and with one that works."""
    minio = Minio(folder)
    try:
        minio.start()
        with Single("ours", folder, [*minio.settings(), *ONE_REPLICA]) as node:
            fill(node, "old", 16, 4096)
            offload(node, "old", 4096)
            working = round_trip_ms(node, "first")
            minio.process.process.send_signal(signal.SIGSTOP)
            with subprocess.Popen(kcat(node, "old")) as reader:
                try:
                    return round_trip_ms(node, "second"), working
                finally:
                    reader.kill()
    finally:
        minio.process.end(signal.SIGKILL)


def tiered_cost(folder: Path) -> None:
    hanging, working = round_trips(folder / "hang")
    print_table({
        "copying and reading 1 GiB, CPU-seconds": [cpu(name, folder / name) for name in ("ours", "kafka")],
        "most memory with segments of 64 MiB, MiB": (memory(folder / "small", 64), None),
        "the same with segments of 1 GiB, MiB": (memory(folder / "large", 1024), None),
        "writing and reading a local record, ms": (working, None),
        "the same while the store hangs, ms": (hanging, None),
    })
