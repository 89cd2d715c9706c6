"""What cleaning and starting cost. It prints figures and checks none, so BROKER should be a release build."""

import datetime
import functools
import re
import shutil
import statistics
import struct
import time
from pathlib import Path

import confluent_kafka
from compare import cpu_seconds, warm_rounds
from loads import measured
from single import Single
from tables import print_table
from testbed import run

KEYS, RECORDS, ROUNDS = 500_000, 2_000_000, 5
LOGS, BUFFER_MIB = 12, 32
# Two records a second show that the controller is alive.
TEN_IDLE_DAYS = 10 * 86_400 * 2


def cleaning(name: str, folder: Path, lines: Path) -> tuple[float | None, float]:
    """The CPU time for cleaning one of several equal logs, and the memory that cleaning added."""
    def clean(topic: str) -> int:
        node.alter(topic, {"cleanup.policy": "compact"})
        node.await_cleaning(topic)
        return RECORDS

    topics = [f"log{turn}" for turn in range(LOGS)]
    with Single(name, folder, [f"log.cleaner.dedupe.buffer.size={BUFFER_MIB << 20}"]) as node:
        for topic in topics:
            node.create(topic, {"segment.bytes": str(32 << 20), "min.cleanable.dirty.ratio": "0"})
            run(["kcat", "-P", "-b", node.bootstrap, "-t", topic, "-K", ":", "-l", str(lines)], timeout=600)
    with node:
        time.sleep(5)
        before = node.peak_mib()
        rounds = warm_rounds(name, "cleaning", (measured(node, functools.partial(clean, topic)) for topic in topics))
        added = node.peak_mib() - before
    shutil.rmtree(node.data)
    return cpu_seconds(rounds, RECORDS), added


def coordinator_load(folder: Path, commits: int) -> float:
    """The median time from the start of a leadership until the offsets of 100 partitions are loaded."""
    node = Single("ours", folder, ["offsets.topic.segment.bytes=1048576"])
    with node:
        node.create("read", {}, partitions=100)
        consumer = confluent_kafka.Consumer(node.config(group_id="group"))
        for offset in range(commits):
            offsets = [confluent_kafka.TopicPartition("read", partition, offset) for partition in range(100)]
            consumer.commit(offsets=offsets, asynchronous=False)
        consumer.close()
        node.await_cleaning("__consumer_offsets")
    for _ in range(ROUNDS):
        with node:
            time.sleep(1)
    log = (node.folder / "ours.err").read_text()
    times = [[datetime.datetime.fromisoformat(at) for at in re.findall(rf"(?m)^(\S+) .*{what}", log)][-ROUNDS:]
             for what in ("became leader.*__consumer_offsets-0", "coordinator loaded __consumer_offsets-0")]
    starts, ends = times
    return statistics.median((end - start).total_seconds() for start, end in zip(starts, ends, strict=True))


def old_controller(folder: Path) -> float:
    """The most memory that a node needs to start from a metadata log without snapshots."""
    node = Single("ours", folder)
    with node:
        time.sleep(2)
    segment = max((node.data / "__cluster_metadata-0").glob("*.log"))
    data, batches = segment.read_bytes(), []
    while data:
        size = 12 + struct.unpack(">i", data[8:12])[0]
        batches.append(data[:size])
        data = data[size:]
    idle, last = min(batches, key=len), batches[-1]
    end = struct.unpack(">q", last[:8])[0] + struct.unpack(">i", last[23:27])[0] + 1
    # The checksum does not cover the offset.
    with segment.open("ab") as file:
        file.writelines(struct.pack(">q", offset) + idle[8:] for offset in range(end, end + TEN_IDLE_DAYS))
    (node.data / ".kafka_cleanshutdown").unlink()
    with node:
        assert segment.stat().st_size > TEN_IDLE_DAYS * len(idle), "the log has lost its end"
        return float(node.peak_mib())


def cleanup_cost(folder: Path) -> None:
    lines = folder / "records.txt"
    with lines.open("w") as file:
        file.writelines(f"key-{number * 7919 % KEYS:012}:{number:0100}\n" for number in range(RECORDS))
    (ours, memory), (kafka, _) = (cleaning(name, folder, lines) for name in ("ours", "kafka"))
    few, many = (coordinator_load(folder / str(commits), commits) for commits in (2_000, 20_000))
    print_table({
        "cleaning one log, CPU-seconds": (ours, kafka),
        f"more memory while cleaning with a buffer of {BUFFER_MIB} MiB, MiB": (memory, None),
        "loading a coordinator after 2,000 commits, ms": (few * 1000, None),
        "the same after 20,000 commits, ms": (many * 1000, None),
        "starting from ten idle days of metadata without a snapshot, MiB": (old_controller(folder / "old"), None),
    })
