"""Consumer groups of unmodified clients, while the coordinator of all groups is killed and restarted; a part of clients.py.

The consumers are the scripts in `tutorials`, which look like those of any tutorial, and Kafka's console consumer. Every
group reads the same topic.
"""

import collections
import dataclasses
import pathlib
import re
import signal
import sys
import threading
import time

import confluent_kafka
from confluent_kafka import ConsumerGroupState, ConsumerGroupTopicPartitions, KafkaError, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from testbed import TALLY, Process, Processes, expect, java, java_command, run, until

TUTORIALS = pathlib.Path(__file__).parent / "tutorials"
TOPIC, PARTITIONS = "orders", 6
LINE = re.compile(r"partition[=:](\d+)\s+offset[=:](\d+)\s+(?:value=)?(\d+)$", re.IGNORECASE | re.MULTILINE)


# ---------------------------------------------------------------- clients

def tutorial(script, folder, bootstrap, group, topic, settings=()):
    """Returns the command that runs a tutorial with this cluster, group and topic. `settings` are added to `group.id`."""
    text = (TUTORIALS / script).read_text()
    more = "".join(f', "{key}": "{value}"' for key, value in settings)
    if script.endswith(".js"):
        bootstrap = bootstrap.replace(",", "', '")
    changes = [('"my-group",', f'"{group}"{more},'), ("my-group", group), ("my-topic", topic), ("localhost:9092", bootstrap)]
    for old, new in changes:
        text = text.replace(old, new)
    copy = folder / f"{group}-{script}"
    copy.write_text(text)
    return ["node" if script.endswith(".js") else sys.executable, str(copy)]


def script(name, *settings):
    return lambda folder, bootstrap, group: tutorial(name, folder, bootstrap, group, TOPIC, settings)


def console_consumer(*settings):
    def command(_folder, bootstrap, group):
        more = [flag for key, value in settings for flag in ("--command-property", f"{key}={value}")]
        return java_command("console-consumer", "--bootstrap-server", bootstrap, "--topic", TOPIC, "--group", group,
                            "--from-beginning", "--formatter-property", "print.partition=true",
                            "--formatter-property", "print.offset=true", *more)
    return command


CLIENTS = {
    "kafka-python": script("kafka_python_group.py"),
    "confluent-kafka": script("confluent_group.py"),
    "confluent-kafka-cooperative": script("confluent_group.py", ("partition.assignment.strategy", "cooperative-sticky")),
    "kafkajs": script("kafkajs_group.js"),
    "console-consumer": console_consumer(),
    "confluent-kafka-848": script("confluent_group.py", ("group.protocol", "consumer")),
    "console-consumer-848": console_consumer(("group.protocol", "consumer")),
}


@dataclasses.dataclass
class Group:
    """A group of one client. Its members are processes, which print each record that they process."""

    client: str
    name: str
    command: list
    folder: pathlib.Path
    members: list = dataclasses.field(default_factory=list)

    def add_member(self):
        self.members.append(Process(f"{self.name}-member-{len(self.members) + 1}", self.command, self.folder))

    def processed(self, member=None):
        """Counts how often each record was processed, by one member or by all."""
        members = self.members if member is None else [self.members[member]]
        counts = collections.Counter()
        for one in members:
            output = (self.folder / f"{one.name}.out").read_text()
            counts.update((int(partition), int(offset), int(value)) for partition, offset, value in LINE.findall(output))
        return counts

    def interrupt(self, member):
        """Ends a member with Ctrl+C, without waiting for its end."""
        self.members[member].process.send_signal(signal.SIGINT)

    def ended(self, member):
        code = self.members[member].end(None)
        # A JVM reports the signal, also after an orderly end.
        expect(code in (0, 130), "exit", code, self.members[member].last_error())

    def kill(self):
        for one in self.members:
            one.process.kill()


class Orders(threading.Thread):
    """Writes consecutive numbers to all partitions in turn, until `end`."""

    def __init__(self, bootstrap):
        super().__init__()
        self.producer = confluent_kafka.Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "log_level": 0})
        self.acked, self.failures, self.next = set(), [], 0
        self.stopping = threading.Event()
        self.start()

    def run(self):
        while not self.stopping.wait(0.02):
            self.send(1)
            self.producer.poll(0)

    def send(self, count):
        for _ in range(count):
            self.producer.produce(TOPIC, str(self.next), partition=self.next % PARTITIONS, on_delivery=self.delivered)
            self.next += 1

    def delivered(self, error, message):
        if error is not None:
            self.failures.append(str(error))
        else:
            self.acked.add((message.partition(), message.offset(), int(message.value())))

    def end(self):
        self.stopping.set()
        self.join()
        self.flush()

    def flush(self):
        left = self.producer.flush(60)
        expect(left == 0 and not self.failures, left, "records have no result; failures:", self.failures[:3])

    def ends(self):
        """Returns the end of each partition, according to the acknowledged records."""
        ends = dict.fromkeys(range(PARTITIONS), 0)
        for partition, offset, _ in self.acked.copy():
            ends[partition] = max(ends[partition], offset + 1)
        return ends


# Errors of a broker that is not the coordinator, or not yet.
MOVING = {KafkaError.NOT_COORDINATOR, KafkaError.COORDINATOR_NOT_AVAILABLE, KafkaError.COORDINATOR_LOAD_IN_PROGRESS}


def coordinated(request):
    """Returns the result of a request to a group's coordinator, and repeats it while the coordinator moves.

    Right after an election, other brokers can know the new coordinator before it does. In Apache Kafka 4.3.1, a quarter of
    the first requests then fail with NOT_COORDINATOR. The Java client repeats them, librdkafka's admin client does not.
    """
    results = []

    def is_answered():
        try:
            results.append(request().result(30))
        except confluent_kafka.KafkaException as error:
            if error.args[0].code() not in MOVING:
                raise
            return str(error)
        return True

    until(30, "the coordinator answers", is_answered)
    return results[0]


class Admin:
    """What the brokers report about groups.

    Each request has a client of its own. librdkafka's admin client remembers the coordinator of each group. After that broker
    was killed, requests about some groups waited for it until they timed out, while a new client got its answers at once.
    """

    def __init__(self, bootstrap):
        self.bootstrap = bootstrap

    def new_client(self):
        return AdminClient({"bootstrap.servers": self.bootstrap, "log_level": 0})

    def describe(self, group):
        client = self.new_client()
        return coordinated(lambda: client.describe_consumer_groups([group])[group])

    def offsets(self, group):
        """Returns everything that the group committed."""
        client, asked = self.new_client(), [ConsumerGroupTopicPartitions(group)]
        return coordinated(lambda: client.list_consumer_group_offsets(asked)[group]).topic_partitions

    def committed(self, group):
        return {one.partition: one.offset for one in self.offsets(group) if one.topic == TOPIC}

    def shares(self, group):
        """Returns how many partitions each member has, or the state of a group that is not stable."""
        seen = self.describe(group)
        if seen.state != ConsumerGroupState.STABLE:
            return str(seen.state)
        owned = [[one.partition for one in member.assignment.topic_partitions] for member in seen.members]
        expect(len(set(sum(owned, []))) == len(sum(owned, [])), group, "assigns a partition twice:", owned)
        return sorted(len(one) for one in owned)


def becomes(wanted, read):
    """For `until`: whether `read` returns `wanted`. Reading can fail while a coordinator moves."""
    def holds():
        try:
            seen = read()
        except confluent_kafka.KafkaException as error:
            return str(error)
        return seen == wanted or seen
    return holds


# ---------------------------------------------------------------- the story

def group_checks(folder):
    # Kafka's own configuration for development does not delay the first rebalance either.
    cluster = Processes(folder, ["broker.session.timeout.ms=3000", "group.initial.rebalance.delay.ms=0"])
    groups = []
    try:
        if not TALLY.check("groups: three processes start", cluster.start):
            return
        admin = Admin(cluster.bootstrap)
        client = admin.new_client()
        client.create_topics([NewTopic(TOPIC, PARTITIONS, 3)])[TOPIC].result(20)
        cluster.await_isr([TOPIC])
        # All groups have the same coordinator, so that one kill affects all of them.
        coordinator = admin.describe("bookmarks").coordinator.id
        for client, command in CLIENTS.items():
            names = (f"{client}-{number}" for number in range(1000))
            name = next(name for name in names if admin.describe(name).coordinator.id == coordinator)
            groups.append(Group(client, name, command(folder, cluster.bootstrap, name), folder))
        orders = Orders(cluster.bootstrap)
        try:
            healthy = rebalances(cluster, admin, groups, coordinator, orders)
        finally:
            TALLY.check("groups: every record of the producer is acknowledged", orders.end)
        sentence = "every record was processed, and the committed offsets are the ends"
        finished = [group for group in healthy
                    if TALLY.check(f"groups: {group.client}: {sentence}", finishes, admin, group, orders)]
        if TALLY.check("groups: at least two groups finished", lambda: expect(len(finished) > 1, len(finished))):
            tool_checks(cluster, admin, finished, orders)
        tutorial_checks(cluster, folder)
        TALLY.check("groups: after SIGTERM, every process exits with 0", cluster.stop)
        TALLY.check("groups: kafka-dump-log decodes our groups and committed offsets", dumps, cluster)
    finally:
        for group in groups:
            group.kill()
        cluster.kill()


def rebalances(cluster, admin, groups, coordinator, orders):
    """Members join and leave, and the coordinator is killed and restarted. Returns the groups that passed every check."""

    def each(sentence, proof):
        nonlocal groups
        groups = [group for group in groups if TALLY.check(f"groups: {group.client}: {sentence}", proof, group)]

    def owns(*shares):
        def proof(group):
            until(60, f"the members have {shares} partitions", becomes(list(shares), lambda: admin.shares(group.name)))
        return proof

    def all_process(group):
        until(30, "both members process records", lambda: all(group.processed(member) for member in (0, 1)))

    bookmarks = [TopicPartition(TOPIC, partition, 100 + partition, f"page {partition}") for partition in range(PARTITIONS)]

    def bookmarks_are_kept():
        found = [(one.partition, one.offset, one.metadata) for one in admin.offsets("bookmarks")]
        expect(sorted(found) == [(one.partition, one.offset, one.metadata) for one in bookmarks], found)

    def killed():
        cluster.processes[coordinator].end(signal.SIGKILL)
        until(30, "another coordinator", becomes(True, lambda: admin.describe("bookmarks").coordinator.id != coordinator))
        bookmarks_are_kept()

    def continues(group):
        def behind():
            committed = admin.committed(group.name)
            return {partition: end for partition, end in ends.items() if committed.get(partition, 0) < end}

        until(60, "commits for records after the kill", becomes({}, behind))

    def restarted():
        cluster.restart(coordinator)
        cluster.await_isr([TOPIC, "__consumer_offsets"])
        bookmarks_are_kept()

    def described():
        # The tool prints no lag for a partition before its first commit, and clients commit only every five seconds.
        names = [group.name for group in groups]
        until(30, "each group has committed an offset of each partition",
              becomes([], lambda: [name for name in names if len(admin.committed(name)) < PARTITIONS]))
        output = java("consumer-groups", "--bootstrap-server", cluster.bootstrap, "--describe", "--all-groups")
        rows = [line.split() for line in output.splitlines() if f" {TOPIC} " in line]
        for group in groups:
            own = [row for row in rows if row[0] == group.name]
            members = {row[6] for row in own}
            expect(len(own) == PARTITIONS and len(members) == 2 and all(int(row[5]) >= 0 for row in own), group.name, own)

    for group in groups:
        group.add_member()
    each("the first member gets all partitions", owns(PARTITIONS))
    for group in groups:
        group.add_member()
    each("a second member gets half of them", owns(PARTITIONS // 2, PARTITIONS // 2))
    each("both members process records", all_process)
    TALLY.check("groups: kafka-consumer-groups describes the members and the lag of every group", described)
    request = [ConsumerGroupTopicPartitions("bookmarks", bookmarks)]
    client = admin.new_client()
    coordinated(lambda: client.alter_consumer_group_offsets(request)["bookmarks"])
    TALLY.check("groups: the coordinator of all groups is killed; the next one has the committed offsets", killed)
    ends = orders.ends()
    each("the group continues and commits with the new coordinator", continues)
    TALLY.check("groups: the killed broker comes back into every ISR", restarted)
    for group in groups:
        group.interrupt(0)
    each("the first member leaves, and the other one gets all partitions", owns(PARTITIONS))
    each("the first member ended without an error", lambda group: group.ended(0))
    return groups


def finishes(admin, group, orders):
    ends = orders.ends()
    until(60, "every record is processed", becomes(0, lambda: len(orders.acked - group.processed().keys())))
    until(15, f"the committed offsets are {ends}", becomes(ends, lambda: admin.committed(group.name)))
    group.interrupt(1)
    group.ended(1)
    processed = group.processed()
    expect(processed.keys() == orders.acked, "processed", len(processed), "of", len(orders.acked))
    expect(admin.committed(group.name) == ends, "after the end, the committed offsets are", admin.committed(group.name))
    return f"{len(processed)} records, {processed.total() - len(processed)} of them twice"


# ---------------------------------------------------------------- kafka-consumer-groups

def tool_checks(cluster, admin, groups, orders):
    servers = ["--bootstrap-server", cluster.bootstrap]
    group, other = groups[0].name, groups[1].name

    def rows(*args):
        """Returns the table that the tool prints about the topic: partition -> columns."""
        output = java("consumer-groups", *servers, *args)
        lines = [line.split() for line in output.splitlines()]
        return {int(line[2]): line for line in lines if line[:2] == [group, TOPIC]}

    def lag():
        ends = orders.ends()
        orders.send(5 * PARTITIONS)
        orders.flush()
        found = {partition: row[3:6] for partition, row in rows("--describe", "--group", group).items()}
        expect(found == {partition: [str(end), str(end + 5), "5"] for partition, end in ends.items()}, found)

    def reset():
        rows("--reset-offsets", "--group", group, "--topic", f"{TOPIC}:0,1", "--to-offset", "3", "--execute")
        expect(admin.committed(group) == {**ends, 0: 3, 1: 3}, admin.committed(group))
        consumer = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": group,
                                             "enable.auto.commit": False})
        consumer.subscribe([TOPIC])
        first = {}

        def reads():
            for message in consumer.consume(1000, 0.2):
                first.setdefault(message.partition(), message.offset())
            return len(first) == PARTITIONS or first

        until(30, "records of every partition", reads)
        consumer.close()
        expect(first == {**ends, 0: 3, 1: 3}, "a consumer starts at", first)

    def delete():
        java("consumer-groups", *servers, "--delete", "--group", group)
        listed = java("consumer-groups", *servers, "--list").split()
        expect(group not in listed and other in listed, listed)
        expect(not admin.committed(group), admin.committed(group))

    ends = orders.ends()
    TALLY.check("groups: kafka-consumer-groups describes the lag of a group without members", lag)
    TALLY.check("groups: kafka-consumer-groups resets offsets, and a consumer starts there", reset)
    TALLY.check("groups: kafka-consumer-groups deletes a group and lists the others", delete)


def dumps(cluster):
    """Requires that the cluster is stopped."""
    files = [str(path) for path in cluster.dir(1).glob("__consumer_offsets-*/*.log") if path.stat().st_size]
    output = java("dump-log", "--offsets-decoder", "--files", ",".join(files))
    expect("isvalid: false" not in output, "a batch is invalid")
    found = collections.Counter(re.findall(r'key: \{"type":"(\d+)"', output))
    # Committed offsets, classic groups, and the records of KIP-848 from the group's epoch to a member's assignment.
    expect(found.keys() >= {"1", "2", "3", "5", "6", "7", "8"}, found)
    return f"{found.total()} records"


# ---------------------------------------------------------------- tutorials

def tutorial_checks(cluster, folder):
    def runs(script):
        return run(tutorial(script, folder, cluster.bootstrap, "tutorial", "greetings")).stdout.decode().splitlines()

    def send(first, count):
        lines = "".join(f"{number}\n" for number in range(first, first + count))
        run(["kcat", "-b", cluster.bootstrap, "-P", "-t", "greetings"], stdin=lines.encode())

    def reads(first, count):
        send(first, count)
        lag = runs("kafka_python_lag.py")
        expect(lag[-1] == f"total lag: {count}", lag)
        values = sorted(int(line.rpartition("=")[2]) for line in runs("kafka_python_batch.py"))
        expect(values == list(range(first, first + count)), values)
        lag = runs("kafka_python_lag.py")
        expect(lag[-1] == "total lag: 0", lag)

    TALLY.check("groups: a tutorial's consumer reads a topic from its beginning, and its lag disappears", reads, 0, 50)
    TALLY.check("groups: the same consumer continues where it stopped", reads, 50, 20)
