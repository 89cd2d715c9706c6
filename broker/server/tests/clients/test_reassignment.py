"""Moves partitions of three real brokers with Apache Kafka's kafka-reassign-partitions."""

import json
from pathlib import Path

import confluent_kafka
import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from testbed import BROKER, Processes, java_command, run, until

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
        """Creates the partition on broker 1, and fills it."""
        self.admin.create_topics([NewTopic("moved", 1, replica_assignment=[[1]])])["moved"].result(60)
        producer = confluent_kafka.Producer({"bootstrap.servers": self.cluster.bootstrap, "enable.idempotence": True})
        for number in range(RECORDS):
            producer.produce("moved", b"%d" % number)
        assert producer.flush(120) == 0, "records are left in the producer"

    def assert_records(self) -> None:
        consumer = confluent_kafka.Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": "unused"})
        consumer.assign([confluent_kafka.TopicPartition("moved", 0, 0)])
        values = [message.value() for message in consumer.consume(RECORDS, 120)]
        consumer.close()
        assert values == [b"%d" % number for number in range(RECORDS)], f"{len(values)} records"


@pytest.fixture(scope="module")
def operator(running_cluster):
    """The operator of a cluster whose partition has moved from broker 1 to brokers 2 and 3."""
    with running_cluster() as cluster:
        operator = Operator(cluster)
        operator.write_records()

        topics = {"version": 1, "topics": [{"topic": "moved"}]}
        output = operator.tool("--topics-to-move-json-file", topics, "--generate", "--broker-list", "2")
        assert '"replicas":[2]' in output, output
        output = operator.plan([2, 3], "--execute")
        assert "Successfully started" in output, output
        operator.await_logs([2, 3])
        yield operator


def test_generate_execute_and_verify_move_a_partition(operator):
    output = operator.plan([2, 3], "--verify")
    assert "is completed" in output and "Exception" not in output, output
    operator.assert_records()


@pytest.fixture(scope="module")
def large_log(operator):
    # The first fetch can exceed any rate, so the log must be larger than one fetch.
    producer = confluent_kafka.Producer({"bootstrap.servers": operator.cluster.bootstrap})
    for _ in range(40):
        producer.produce("moved", bytes(100_000))
    assert producer.flush(120) == 0, "records are left in the producer"


@pytest.mark.long
def test_cancel_ends_a_slow_move(operator, large_log):
    output = operator.plan([1, 2], "--execute", "--throttle", "1")
    assert "Successfully started" in output, output
    output = operator.plan([1, 2], "--verify")
    assert "still in progress" in output, output
    output = operator.plan([1, 2], "--cancel")
    assert "Successfully cancelled" in output and "Exception" not in output, output
    operator.await_logs([2, 3])
    operator.assert_records()


@pytest.mark.long
def test_a_throttle_holds_a_move_back_until_it_is_raised(operator, large_log):
    output = operator.plan([1, 2], "--execute", "--throttle", "1")
    assert "throttle limit was set to 1 B/s" in output, output
    output = operator.plan([1, 2], "--verify")
    assert "still in progress" in output, output
    output = operator.plan([1, 2], "--execute", "--additional", "--throttle", "100000000")
    assert "throttle limit was set to 100000000 B/s" in output, output
    operator.await_logs([1, 2])
    output = operator.plan([1, 2], "--verify")
    assert "Clearing broker-level throttles" in output and "Exception" not in output, output
    operator.assert_records()


def second_directory(cluster):
    return Path(f"{cluster.dir(1)}b")


def plan_second_directory(operator, *args):
    second = second_directory(operator.cluster)
    partition = {"topic": "moved", "partition": 0, "replicas": [1], "log_dirs": [str(second)]}
    return operator.tool("--reassignment-json-file", {"version": 1, "partitions": [partition]}, *args)


@pytest.fixture(scope="module")
def two_disks(running_cluster):
    """The operator of a cluster whose partition has moved to the second log directory of broker 1."""
    with running_cluster(["log.dirs={dir},{dir}b", "min.insync.replicas=1"]) as cluster:
        operator = Operator(cluster)
        operator.write_records()

        output = plan_second_directory(operator, "--execute", "--replica-alter-log-dirs-throttle", "100000")
        assert "Successfully started moving log directory" in output, output
        old, new = cluster.dir(1) / "moved-0", second_directory(cluster) / "moved-0"
        until(120, "the log has moved", lambda: new.exists() and not old.exists())
        yield operator


def test_a_replica_moves_to_another_log_directory(two_disks):
    output = plan_second_directory(two_disks, "--verify")
    assert "completed successfully" in output and "Exception" not in output, output
    two_disks.assert_records()


def test_a_log_directory_fails_and_is_replaced(two_disks):
    operator, cluster = two_disks, two_disks.cluster
    operator.plan([1, 2], "--execute")
    until(120, "both are in sync", lambda: operator.in_sync() == [1, 2])

    second = second_directory(cluster)
    # The broker can still create files, which would get in the way of a deletion.
    second.rename(second.with_suffix(".gone"))
    second.write_text("a disk that is gone")
    # The broker notices that when it starts the next segment.
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    for _ in range(20):
        producer.produce("moved", bytes(100_000))
    until(120, "broker 1 has left the ISR", lambda: producer.poll(0) >= 0 and operator.in_sync() == [2])
    output = run(java_command("log-dirs", "--bootstrap-server", cluster.bootstrap, "--describe", "--broker-list", "1"))
    assert b"KafkaStorageException" in output.stdout, output.stdout

    cluster.processes[1].process.kill()
    cluster.processes[1].process.wait()
    second.unlink()
    run([BROKER, "format", "--ignore-formatted", "-t", cluster.cluster_id, "-c", str(cluster.properties(1))])
    cluster.restart(1)
    until(120, "broker 1 is back in the ISR", lambda: operator.in_sync() == [1, 2])
    operator.assert_records()
