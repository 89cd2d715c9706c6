"""The CPU time of a seed on Apache Kafka, beside that of a cold run and of a real cluster."""

import resource
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition
from testbed import KAFKA_LIBS, free_ports
from trials import NEWEST, trial

SECONDS, RATE, SEEDS = 30, 10, 4
SCENARIO = f"""name = "cost"
defaults = "short"
cluster = {{ brokers = 3, controllers = 0 }}
topic = [{{ name = "orders", partitions = 3, replication-factor = 3 }}]
workload = [{{ produce = {{ topic = "orders", rate = "{RATE}/s" }} }}, {{ consume = {{ topic = "orders" }} }}]
run = {{ duration = "{SECONDS}s" }}
"""
# The options of the simulated nodes. For so short a run, they are cheaper than those of Kafka's scripts.
JAVA = ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", f"{KAFKA_LIBS}/*"]


def cpu_seconds(work: Callable[[], object]) -> float:
    """Of the child processes that end during `work`."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    work()
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def simulate(folder: Path, *arguments: object) -> None:
    code, _, printed = trial(folder, *arguments, "cost.toml", "--kafka", NEWEST)
    assert code == 0 and "note:" not in printed, printed


def formatted(folder: Path, ports: list[int]) -> Iterator[Path]:
    voters = ",".join(f"{node}@localhost:{ports[3 + node]}" for node in range(3))
    for node in range(3):
        file = folder / f"real-{node}.properties"
        file.write_text(
            f"process.roles=broker,controller\nnode.id={node}\ncontroller.quorum.voters={voters}\n"
            f"listeners=PLAINTEXT://localhost:{ports[node]},CONTROLLER://localhost:{ports[3 + node]}\n"
            f"controller.listener.names=CONTROLLER\nlog.dirs={folder}/real-{node}\nnum.partitions=3\n"
            "default.replication.factor=3\nlog.cleaner.dedupe.buffer.size=8388608\n"
        )
        tool = ["kafka.tools.StorageTool", "format", "-t", "AAAAAAAAAAAAAAAAAAAAAQ", "-c", str(file)]
        subprocess.run([*JAVA, *tool], check=True, capture_output=True)
        yield file


def real_cluster(files: list[Path], port: int) -> None:
    nodes = [subprocess.Popen([*JAVA, "kafka.Kafka", file], stdout=subprocess.DEVNULL) for file in files]
    try:
        settings = {"bootstrap.servers": f"localhost:{port}", "log_level": 0}
        producer = Producer({**settings, "enable.idempotence": True})
        producer.produce("orders", b"first")
        assert producer.flush(120) == 0, "the real cluster did not start"
        consumer = Consumer({**settings, "group.id": "none", "enable.auto.commit": False})
        consumer.assign([TopicPartition("orders", partition, 0) for partition in range(3)])
        for number in range(SECONDS * RATE):
            producer.produce("orders", bytes(256), partition=number % 3)
            time.sleep(1 / RATE)
        assert len(consumer.consume(SECONDS * RATE, timeout=30)) == SECONDS * RATE, "records are missing"
    finally:
        for node in nodes:
            node.kill()
            node.wait()


def apache_cost(folder: Path) -> None:
    (folder / "cost.toml").write_text(SCENARIO)
    # This warms the JVM up.
    simulate(folder, "run", "--seed", 1, "--no-files")
    # Each campaign also repeats its worst run.
    one = cpu_seconds(lambda: simulate(folder, "explore", "--runs", 1, "--jobs", 1))
    warm = (cpu_seconds(lambda: simulate(folder, "explore", "--runs", 1 + SEEDS, "--jobs", 1)) - one) / SEEDS
    cold = cpu_seconds(lambda: simulate(folder, "run", "--seed", 1, "--cold-jvm", "--no-files"))
    ports = free_ports(6)
    files = list(formatted(folder, ports))
    real = cpu_seconds(lambda: real_cluster(files, ports[0]))
    print(f"CPU-s: a further seed {warm:.1f}, a cold run {cold:.1f}, the nodes of a real cluster {real:.1f}")
    print(f"a further seed costs {warm / cold:.2f} of a cold run, and {warm / real:.2f} of a real cluster")
