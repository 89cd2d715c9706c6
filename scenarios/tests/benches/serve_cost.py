"""What `trial serve` costs, beside `broker dev`. BROKER and TRIAL should be release builds."""

import json
import os
import statistics
import subprocess
import sys
import time
from pathlib import Path

import confluent_kafka
from tables import print_table
from testbed import BROKER


def measure(records: int = 300_000) -> None:
    """Runs as the command of a cluster, and prints its figures. The parent process is the cluster."""
    began, servers = time.time(), os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    producer = confluent_kafka.Producer({"bootstrap.servers": servers, "acks": "all", "queue.buffering.max.messages": records})
    producer.produce("load", b"first")
    producer.flush()
    errors: list[confluent_kafka.KafkaError] = []
    start = time.monotonic()
    for _ in range(records - 1):
        producer.produce("load", b"x" * 100, on_delivery=lambda error, _: errors.append(error) if error else None)
    assert producer.flush(300) == 0 and not errors, errors[:1]
    writes = records / (time.monotonic() - start)
    consumer = confluent_kafka.Consumer({"bootstrap.servers": servers, "group.id": "load", "queued.min.messages": records + 1})
    consumer.assign([confluent_kafka.TopicPartition("load", partition, 0) for partition in range(3)])
    start, read = time.monotonic(), 0
    while read < records:
        read += len(consumer.consume(min(1000, records - read), 1))
    reads = records / (time.monotonic() - start)
    consumer.close()

    def cpu() -> float:
        fields = Path(f"/proc/{os.getppid()}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    time.sleep(1)
    before = cpu()
    time.sleep(10)
    Path("figures").write_text(json.dumps({"began": began, "writes": writes, "reads": reads, "idle": (cpu() - before) * 10}))


def serve_cost(folder: Path) -> None:
    """Prints medians of three runs. No figure can fail it, because other load changes them."""
    script = f"date +%s.%N > ready; exec {sys.executable} -B {__file__}"
    env = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    clusters = {"trial serve": [os.environ["TRIAL"], "serve"], "broker dev": [BROKER, "dev"]}
    figures: dict[str, list[dict[str, float]]] = {name: [] for name in clusters}
    for _ in range(3):
        for name, cluster in clusters.items():
            began = time.time()
            subprocess.run([*cluster, "--port", "0", "--topic", "load:3", "--", "sh", "-c", script],
                           cwd=folder, env=env, capture_output=True, check=True)
            ready = float((folder / "ready").read_text()) - began
            figures[name].append({**json.loads((folder / "figures").read_text()), "ready": ready})
    rows = {"writes": "records written per second", "reads": "records read per second", "ready": "seconds until ready",
            "idle": "percent of a core with an idle producer"}
    print_table({what: [statistics.median(one[key] for one in runs) for runs in figures.values()]
                 for key, what in rows.items()}, "`trial serve` | `broker dev`")


if __name__ == "__main__":
    measure()
