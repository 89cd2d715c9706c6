"""Share groups and streams groups with unmodified clients."""

import collections
import contextlib
import re
import signal
from pathlib import Path

import pytest
from confluent_kafka import AcknowledgeType, Consumer, KafkaException, ShareConsumer
from confluent_kafka.admin import AdminClient, NewTopic
from share_groups import QUICK, start_at_the_beginning, tool, write
from testbed import JAVA, Process, java, java_command, until

COUNTER = Path(__file__).with_name("programs") / "Counter.java"


@pytest.fixture(scope="module")
def cluster(running_cluster):
    with running_cluster([*QUICK, "group.streams.num.standby.replicas=1"]) as cluster:
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
        for future in admin.create_topics([NewTopic("jobs", 1), NewTopic("words", 4), NewTopic("counts", 1)]).values():
            future.result(60)
        for group in ("java", "python"):
            start_at_the_beginning(admin, group)
        yield cluster


@pytest.fixture(scope="module")
def consumed(cluster, request):
    """The records that each of two groups gets while a leader is killed. The one in Python releases each once."""
    arguments = ["--bootstrap-server", cluster.bootstrap, "--topic", "jobs", "--group", "java"]
    process = Process("java", java_command("console-share-consumer", *arguments), cluster.folder)
    request.addfinalizer(lambda: process.end(signal.SIGKILL))
    config = {"bootstrap.servers": cluster.bootstrap, "group.id": "python", "share.acknowledgement.mode": "explicit"}
    settled, seen, printed = set(), set(), set()

    def has(consumer, count):
        with contextlib.suppress(KafkaException):
            numbers = set()
            for message in consumer.poll(0.5):
                number = int(message.value())
                assert number not in settled, f"it came after it was accepted: {number}"
                consumer.acknowledge(message, AcknowledgeType.ACCEPT if number in seen else AcknowledgeType.RELEASE)
                (numbers if number in seen else seen).add(number)
            settled.update(() if any(consumer.commit_sync().values()) else numbers)
        printed.update(map(int, re.findall(r"^\d+$", (cluster.folder / "java.out").read_text(), re.MULTILINE)))
        return len(settled) == len(printed) == count or (len(settled), len(printed))

    with ShareConsumer(config) as consumer:
        consumer.subscribe(["jobs"])
        write(cluster, "jobs", range(500))
        until(120, "both groups get all records", lambda: has(consumer, 500))
        write(cluster, "jobs", range(500, 1000))
        [leader] = cluster.leaders("jobs")
        cluster.processes[leader].end(signal.SIGKILL)
        write(cluster, "jobs", range(1000, 1500))
        cluster.restart(leader)
        until(120, "both groups go on", lambda: has(consumer, 1500))
    process.end()
    return {"java": printed, "python": settled}


def test_java_and_confluent_kafka_get_each_record_while_a_leader_is_killed(consumed):
    assert consumed["java"] == consumed["python"] == set(range(1500))


@pytest.mark.long
def test_kafka_share_groups_describes_resets_and_deletes_a_group(cluster, consumed):
    def start_and_lag():
        return tool(cluster, "share-groups", "--describe", "--group", "python").split()[-2:]

    assert start_and_lag() == ["1500", "0"]
    tool(cluster, "share-groups", "--reset-offsets", "--group", "python", "--topic", "jobs", "--to-earliest", "--execute")
    assert start_and_lag() == ["0", "1500"]
    tool(cluster, "share-groups", "--delete", "--group", "python")
    assert tool(cluster, "share-groups", "--list").split() == ["java"]


@pytest.fixture(scope="module")
def counted(cluster, request):
    """The counts of each word that two instances of Kafka Streams write while one is killed."""
    def instance(name):
        arguments = [COUNTER, cluster.bootstrap, cluster.folder / name, "streams"]
        process = Process(name, [*JAVA, *arguments], cluster.folder)
        request.addfinalizer(lambda: process.end(signal.SIGKILL))
        return process

    def both_work():
        members = tool(cluster, "streams-groups", "--describe", "--members", "--group", "counter")
        return members.count("ACTIVE") == members.count("STANDBY") == 2 or members

    def has_counted(last):
        for message in reader.consume(1000, 0.5):
            counts[message.key()] += [int(message.value())]
        return list(counts.values()) == [list(range(1, last + 1))] * 10 or [len(one) for one in counts.values()]

    counts, instances = collections.defaultdict(list), [instance("first"), instance("second")]
    reader = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "reader", "auto.offset.reset": "earliest"})
    request.addfinalizer(reader.close)
    reader.subscribe(["counts"])
    write(cluster, "words", range(1000))
    until(180, "each word is counted once", lambda: has_counted(100))
    until(120, "each instance has active and standby tasks", both_work)
    write(cluster, "words", range(3000))
    instances[0].end(signal.SIGKILL)
    write(cluster, "words", range(1000))
    until(180, "the other instance counts on", lambda: has_counted(500))
    return counts


def test_two_instances_of_kafka_streams_count_exactly_once_while_one_is_killed(counted):
    assert list(counted.values()) == [list(range(1, 501))] * 10


def assert_decodes(cluster, topic, decoder, fields):
    dump = java("dump-log", decoder, "--files", min((cluster.dir(1) / f"{topic}-0").glob("*.log")))
    assert all(field in dump for field in fields) and not re.search("Error at|Unknown record", dump), dump[-900:]


def test_kafka_dump_log_reads_the_records_of_the_share_coordinator(cluster, consumed):
    assert_decodes(cluster, "__share_group_state", "--share-group-state-decoder", ["stateEpoch", "deliveryState"])


def test_kafka_dump_log_reads_the_records_of_the_group_coordinator(cluster, consumed, counted):
    fields = ["initializedTopics", "stateChangelogTopics", "standbyTasks"]
    assert_decodes(cluster, "__consumer_offsets", "--offsets-decoder", fields)
