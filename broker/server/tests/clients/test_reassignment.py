"""Moves partitions of three real brokers with Apache Kafka's kafka-reassign-partitions."""

import json
import shutil
from pathlib import Path

import confluent_kafka
from confluent_kafka.admin import AdminClient, NewTopic
from testbed import BROKER, TALLY, Processes, expect, java_command, run, until

RECORDS = 5000


class Operator:
    def __init__(self, cluster: Processes) -> None:
        self.cluster = cluster
        self.admin = AdminClient({"bootstrap.servers": cluster.bootstrap})

    def tool(self, flag: str, content: object, *args: str) -> str:
        file = self.cluster.folder / "plan.json"
        file.write_text(json.dumps(content))
        command = java_command("reassign-partitions", "--bootstrap-server", self.cluster.bootstrap, flag, str(file), *args)
        done = run(command, ok=False, timeout=120)
        return (done.stdout + done.stderr).decode()

    def plan(self, replicas: list[int], *args: str) -> str:
        plan = {"version": 1, "partitions": [{"topic": "moved", "partition": 0, "replicas": replicas}]}
        return self.tool("--reassignment-json-file", plan, *args)

    def await_logs(self, brokers: list[int]) -> None:
        def holds() -> object:
            found = [id for id in (1, 2, 3) if (self.cluster.dir(id) / "moved-0").exists()]
            replicas = self.admin.list_topics(timeout=10).topics["moved"].partitions[0].replicas
            return found == sorted(replicas) == sorted(brokers) or (found, replicas)

        until(120, f"the partition is on {brokers}", holds)

    def in_sync(self) -> list[int]:
        return sorted(self.admin.list_topics(timeout=10).topics["moved"].partitions[0].isrs)

    def write_records(self) -> None:
        producer = confluent_kafka.Producer({"bootstrap.servers": self.cluster.bootstrap, "enable.idempotence": True})
        for number in range(RECORDS):
            producer.produce("moved", b"%d" % number)
        expect(producer.flush(120) == 0, "records are left in the producer")

    def expect_records(self) -> None:
        consumer = confluent_kafka.Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": "unused"})
        consumer.assign([confluent_kafka.TopicPartition("moved", 0, 0)])
        values = [message.value() for message in consumer.consume(RECORDS, 120)]
        consumer.close()
        expect(values == [b"%d" % number for number in range(RECORDS)], len(values), "records")


def move(operator: Operator) -> str:
    operator.admin.create_topics([NewTopic("moved", 1, replica_assignment=[[1]])])["moved"].result(60)
    operator.write_records()
    topics = {"version": 1, "topics": [{"topic": "moved"}]}
    output = operator.tool("--topics-to-move-json-file", topics, "--generate", "--broker-list", "2")
    expect('"replicas":[2]' in output, output)
    output = operator.plan([2, 3], "--execute")
    expect("Successfully started" in output, output)
    operator.await_logs([2, 3])
    output = operator.plan([2, 3], "--verify")
    expect("is completed" in output and "Exception" not in output, output)
    operator.expect_records()
    return f"{RECORDS} records went from broker 1 to brokers 2 and 3"


def cancel(operator: Operator) -> str:
    # The first fetch can exceed any rate, so the log must be larger than one fetch.
    producer = confluent_kafka.Producer({"bootstrap.servers": operator.cluster.bootstrap})
    for _ in range(40):
        producer.produce("moved", bytes(100_000))
    expect(producer.flush(120) == 0, "records are left in the producer")
    output = operator.plan([1, 2], "--execute", "--throttle", "1")
    expect("Successfully started" in output, output)
    output = operator.plan([1, 2], "--verify")
    expect("still in progress" in output, output)
    output = operator.plan([1, 2], "--cancel")
    expect("Successfully cancelled" in output and "Exception" not in output, output)
    operator.await_logs([2, 3])
    operator.expect_records()
    return "the old replicas stay"


def throttle(operator: Operator) -> str:
    output = operator.plan([1, 2], "--execute", "--throttle", "1")
    expect("throttle limit was set to 1 B/s" in output, output)
    output = operator.plan([1, 2], "--verify")
    expect("still in progress" in output, output)
    output = operator.plan([1, 2], "--execute", "--additional", "--throttle", "100000000")
    expect("throttle limit was set to 100000000 B/s" in output, output)
    operator.await_logs([1, 2])
    output = operator.plan([1, 2], "--verify")
    expect("Clearing broker-level throttles" in output and "Exception" not in output, output)
    operator.expect_records()
    return "it ends when the rate is raised"


def between_directories(operator: Operator) -> str:
    cluster = operator.cluster
    operator.admin.create_topics([NewTopic("moved", 1, replica_assignment=[[1]])])["moved"].result(60)
    operator.write_records()
    second = Path(f"{cluster.dir(1)}b")
    partition = {"topic": "moved", "partition": 0, "replicas": [1], "log_dirs": [str(second)]}
    plan = ("--reassignment-json-file", {"version": 1, "partitions": [partition]})
    output = operator.tool(*plan, "--execute", "--replica-alter-log-dirs-throttle", "100000")
    expect("Successfully started moving log directory" in output, output)
    until(120, "the log has moved", lambda: (second / "moved-0").exists() and not (cluster.dir(1) / "moved-0").exists())
    output = operator.tool(*plan, "--verify")
    expect("completed successfully" in output and "Exception" not in output, output)
    operator.expect_records()
    return f"{RECORDS} records went to the second directory"


def replace_directory(operator: Operator) -> str:
    cluster = operator.cluster
    operator.plan([1, 2], "--execute")
    until(120, "both are in sync", lambda: operator.in_sync() == [1, 2])
    second = Path(f"{cluster.dir(1)}b")
    shutil.rmtree(second)
    second.write_text("a disk that is gone")
    # The broker notices that when it starts the next segment.
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    for _ in range(20):
        producer.produce("moved", bytes(100_000))
    until(120, "broker 1 has left the ISR", lambda: producer.poll(0) >= 0 and operator.in_sync() == [2])
    output = run(java_command("log-dirs", "--bootstrap-server", cluster.bootstrap, "--describe", "--broker-list", "1"))
    expect(b"KafkaStorageException" in output.stdout, output.stdout)
    cluster.processes[1].process.kill()
    cluster.processes[1].process.wait()
    second.unlink()
    run([BROKER, "format", "--ignore-formatted", "-t", cluster.cluster_id, "-c", str(cluster.properties(1))])
    cluster.restart(1)
    until(120, "broker 1 is back in the ISR", lambda: operator.in_sync() == [1, 2])
    operator.expect_records()
    return "the broker went on without it, and copied the log to the new one"


def reassignment_checks(folder: Path) -> None:
    (folder / "disks").mkdir(parents=True)
    cluster = Processes(folder / "disks", ["log.dirs={dir},{dir}b", "min.insync.replicas=1"])
    cluster.start()
    try:
        operator = Operator(cluster)
        TALLY.check("reassignment: a replica moves to another log directory", between_directories, operator)
        TALLY.check("reassignment: a log directory fails and is replaced", replace_directory, operator)
    finally:
        cluster.kill()
    cluster = Processes(folder)
    cluster.start()
    try:
        operator = Operator(cluster)
        TALLY.check("reassignment: --generate, --execute and --verify move a partition", move, operator)
        TALLY.check("reassignment: --cancel ends a slow move", cancel, operator)
        TALLY.check("reassignment: --throttle holds a move back", throttle, operator)
    finally:
        cluster.kill()
