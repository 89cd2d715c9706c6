"""Share groups and streams groups with unmodified clients; parts of clients.py."""

import collections
import contextlib
import re
import signal
import sys

from applications import COPIES, EXAMPLES, ROOT, trial
from confluent_kafka import AcknowledgeType, Consumer, KafkaException, Producer, ShareConsumer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic
from testbed import JAVA, TALLY, Process, Processes, expect, java, java_command, until

QUICK = [
    f"group.{protocol}.{bound}{setting}"
    for protocol in ("share", "streams")
    for bound in ("", "min.")
    for setting in ("heartbeat.interval.ms=500", "session.timeout.ms=10000")
] + ["share.coordinator.state.topic.num.partitions=1", "offsets.topic.num.partitions=1"]


def start_at_the_beginning(admin, group):
    entry = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
    for future in admin.incremental_alter_configs([ConfigResource("group", group, incremental_configs=[entry])]).values():
        future.result(60)


def write(cluster, topic, numbers):
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    for number in numbers:
        producer.produce(topic, str(number), str(number % 10))
    expect(producer.flush(90) == 0, "records are left in the producer")


def tool(cluster, name, *args):
    return java(name, "--bootstrap-server", cluster.bootstrap, *args)


def consumers(cluster, stack):
    """Each client has its own group. The one in Python releases each record once."""
    arguments = ["--bootstrap-server", cluster.bootstrap, "--topic", "jobs", "--group", "java"]
    process = Process("java", java_command("console-share-consumer", *arguments), cluster.folder)
    stack.callback(process.end, signal.SIGKILL)
    config = {"bootstrap.servers": cluster.bootstrap, "group.id": "python", "share.acknowledgement.mode": "explicit"}
    settled, seen = set(), set()

    def has(consumer, count):
        with contextlib.suppress(KafkaException):
            numbers = set()
            for message in consumer.poll(0.5):
                expect((number := int(message.value())) not in settled, "it came after it was accepted:", number)
                consumer.acknowledge(message, AcknowledgeType.ACCEPT if number in seen else AcknowledgeType.RELEASE)
                (numbers if number in seen else seen).add(number)
            settled.update(() if any(consumer.commit_sync().values()) else numbers)
        printed = set(re.findall(r"^\d+$", (cluster.folder / "java.out").read_text(), re.MULTILINE))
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


def tools(cluster):
    def start_and_lag():
        return tool(cluster, "share-groups", "--describe", "--group", "python").split()[-2:]

    expect((found := start_and_lag()) == ["1500", "0"], found)
    tool(cluster, "share-groups", "--reset-offsets", "--group", "python", "--topic", "jobs", "--to-earliest", "--execute")
    expect((found := start_and_lag()) == ["0", "1500"], found)
    tool(cluster, "share-groups", "--delete", "--group", "python")
    expect((found := tool(cluster, "share-groups", "--list").split()) == ["java"], found)


def streams(cluster, stack):
    def instance(name):
        arguments = [ROOT / ".ci" / "tutorials" / "Counter.java", cluster.bootstrap, cluster.folder / name, "streams"]
        process = Process(name, [*JAVA, *arguments], cluster.folder)
        stack.callback(process.end, signal.SIGKILL)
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
    stack.callback(reader.close)
    reader.subscribe(["counts"])
    write(cluster, "words", range(1000))
    until(180, "each word is counted once", lambda: has_counted(100))
    until(120, "each instance has active and standby tasks", both_work)
    write(cluster, "words", range(3000))
    instances[0].end(signal.SIGKILL)
    write(cluster, "words", range(1000))
    until(180, "the other instance counts on", lambda: has_counted(500))


def records(cluster):
    for topic, decoder, fields in [
        ("__share_group_state", "--share-group-state-decoder", ["stateEpoch", "deliveryState"]),
        ("__consumer_offsets", "--offsets-decoder", ["initializedTopics", "stateChangelogTopics", "standbyTasks"]),
    ]:
        dump = java("dump-log", decoder, "--files", min((cluster.dir(1) / f"{topic}-0").glob("*.log")))
        expect(all(field in dump for field in fields) and not re.search("Error at|Unknown record", dump), dump[-900:])


def share_checks(folder):
    cluster = Processes(folder, [*QUICK, "group.streams.num.standby.replicas=1"])
    with contextlib.ExitStack() as stack:
        stack.callback(cluster.kill)
        cluster.start()
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
        for future in admin.create_topics([NewTopic("jobs", 1), NewTopic("words", 4), NewTopic("counts", 1)]).values():
            future.result(60)
        for group in ("java", "python"):
            start_at_the_beginning(admin, group)
        TALLY.check("shares: Java and confluent-kafka get each record while a leader is killed", consumers, cluster, stack)
        TALLY.check("shares: kafka-share-groups describes, resets and deletes a group", tools, cluster)
        TALLY.check("streams: two instances count exactly once while one is killed", streams, cluster, stack)
        TALLY.check("shares: Kafka's tool reads the records of both coordinators", records, cluster)


def copies(folder, code, sentence, *mistake):
    refusal = "refuse-requests = { api = 'Produce', error = 'INVALID_RECORD' }"
    (folder / "refusal.toml").write_text(f"name = 'refusal'\n[[step]]\nat = '0s'\n{refusal}\n")
    arguments = ["run", "refusal.toml", "--seed", 1, "--no-files", "--records", 50, *COPIES, "at-least-once", "--"]
    found, report, _ = trial(folder, *arguments, sys.executable, EXAMPLES / "applications" / "billing_queue.py", *mistake)
    expect(found == code and sentence in str(report), found, report["reasons"], report["violations"])


def share_copies(folder):
    TALLY.check("a program that releases what it could not write passes", copies, folder, 0, "A member released them")
    TALLY.check("one that accepts first loses records", copies, folder, 10, "copies-complete", "accept-first")
