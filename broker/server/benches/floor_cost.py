"""What records of 1 KiB cost, beside the least that sockets and files cost. It checks no figure, so BROKER should be a release build."""

import os
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import floor
import loads
from compare import Cluster
from tables import print_table

RECORDS, RECORD, ROUNDS = 250_000, 1024, 7


def batch_sizes(segment: Path) -> list[int]:
    sizes = []
    with segment.open("rb") as file:
        # A batch begins with its offset, and with the length of the rest.
        while header := file.read(12):
            sizes.append(12 + int.from_bytes(header[8:]))
            file.seek(sizes[-1] - 12, os.SEEK_CUR)
    return sizes


def use_memory(folder: Path) -> None:
    """Leaves as many free pages as a round needs, which the machine has just had in its page cache."""
    with tempfile.TemporaryFile(dir=folder) as file:
        file.writelines([bytes(1 << 20)] * 1000)


def rest(_: Path) -> None:
    """A virtual machine gives free pages back to its host meanwhile. The first write to each then costs a fault there."""
    time.sleep(10)


def one_round(cluster: Cluster, prepare: Callable[[Path], None]) -> tuple[float, float]:
    """CPU-seconds for a million records: of the broker, and then of the floor with as many batches and bytes."""
    with loads.temporary_topic(cluster) as topic:
        prepare(cluster.folder)
        ours = loads.fill(cluster, topic, RECORDS, RECORD).cost
        sizes = [size for segment in cluster.folder.glob(f"1/{topic}-0/*.log") for size in batch_sizes(segment)]

    prepare(cluster.folder)
    least = floor.cpu_seconds(cluster.folder, len(sizes), sum(sizes) // len(sizes)) * 1e6 / RECORDS
    print(f"batches of {sum(sizes) // len(sizes) >> 10} KiB: ours {ours:.2f}, the floor {least:.2f}", file=sys.stderr)
    return ours, least


def floor_cost(folder: Path) -> None:
    cluster = Cluster("ours", folder)
    try:
        cluster.start()
        rows = {}
        for name, prepare in ("with memory that was just used", use_memory), ("after a rest", rest):
            ours, least = zip(*(one_round(cluster, prepare) for _ in range(ROUNDS)), strict=True)
            rows[f"{name}: median"] = statistics.median(ours), statistics.median(least)
            rows[f"{name}: cheapest round"] = min(ours), min(least)
            rows[f"{name}: dearest round"] = max(ours), max(least)
    finally:
        cluster.stop()

    print_table(rows, "ours | the floor")
