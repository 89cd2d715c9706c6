"""Consumer groups whose members are the scripts in `tutorials` or Kafka's console consumer, and their admin client."""

import collections
import dataclasses
import pathlib
import re
import signal
import sys

import confluent_kafka
from confluent_kafka import ConsumerGroupState, ConsumerGroupTopicPartitions, KafkaError
from confluent_kafka.admin import AdminClient
from orders import TOPIC
from testbed import TUTORIALS, Process, java_command, until

LINE = re.compile(r"partition[=:](\d+)\s+offset[=:](\d+)\s+(?:value=)?(\d+)$", re.IGNORECASE | re.MULTILINE)


def tutorial(script, folder, bootstrap, group, topic, settings=()):
    """Returns the command that runs a tutorial with this cluster, group, topic and additional settings."""
    text = (TUTORIALS / script).read_text()
    more = "".join(f', "{key}": "{value}"' for key, value in settings)
    if script.endswith(".js"):
        bootstrap = bootstrap.replace(",", "', '")
    changes = [
        ('"my-group",', f'"{group}"{more},'),
        ("my-group", group),
        ("my-topic", topic),
        ("localhost:9092", bootstrap),
    ]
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
        return java_command(
            "console-consumer",
            "--bootstrap-server",
            bootstrap,
            "--topic",
            TOPIC,
            "--group",
            group,
            "--from-beginning",
            "--formatter-property",
            "print.partition=true",
            "--formatter-property",
            "print.offset=true",
            *more,
        )

    return command


CLIENTS = {
    "kafka-python": script("kafka_python_group.py"),
    "confluent-kafka": script("confluent_group.py"),
    "confluent-kafka-cooperative": script(
        "confluent_group.py", ("partition.assignment.strategy", "cooperative-sticky")
    ),
    "kafkajs": script("kafkajs_group.js"),
    "console-consumer": console_consumer(),
    "confluent-kafka-848": script("confluent_group.py", ("group.protocol", "consumer")),
    "console-consumer-848": console_consumer(("group.protocol", "consumer")),
}


@dataclasses.dataclass
class Group:
    """A group of one client. Its members are processes, which print each record that they process."""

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
        for process in members:
            output = (self.folder / f"{process.name}.out").read_text()
            counts.update(
                (int(partition), int(offset), int(value)) for partition, offset, value in LINE.findall(output)
            )
        return counts

    def interrupt(self, member):
        """Ends a member with Ctrl+C, without waiting for its end."""
        self.members[member].process.send_signal(signal.SIGINT)

    def ended(self, member):
        code = self.members[member].end(None)
        # A JVM reports the signal, also after an orderly end.
        assert code in (0, 130), f"exit {code} {self.members[member].last_error()}"

    def kill(self):
        for member in self.members:
            member.process.kill()


# Errors of a broker that is not the coordinator, or not yet.
MOVING = {KafkaError.NOT_COORDINATOR, KafkaError.COORDINATOR_NOT_AVAILABLE, KafkaError.COORDINATOR_LOAD_IN_PROGRESS}


def coordinated(request):
    """Returns the result of a request to a group's coordinator, and repeats it while the coordinator moves.

    Right after an election, other brokers can know the new coordinator before it does. In Apache Kafka 4.3.1, a quarter
    of the first requests then fail with NOT_COORDINATOR. The Java client repeats them, librdkafka's admin client does
    not.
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

    Each request has a client of its own. librdkafka's admin client remembers the coordinator of each group. After that
    broker was killed, requests about some groups waited for it until they timed out, while a new client got its answers
    at once.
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
        return {entry.partition: entry.offset for entry in self.offsets(group) if entry.topic == TOPIC}

    def shares(self, group):
        """Returns how many partitions each member has, or the state of a group that is not stable."""
        seen = self.describe(group)
        if seen.state != ConsumerGroupState.STABLE:
            return str(seen.state)
        owned = [[entry.partition for entry in member.assignment.topic_partitions] for member in seen.members]
        assigned = [partition for share in owned for partition in share]
        assert len(set(assigned)) == len(assigned), f"{group} assigns a partition twice: {owned}"
        return sorted(len(share) for share in owned)


def becomes(wanted, read):
    """For `until`: whether `read` returns `wanted`. Reading can fail while a coordinator moves."""

    def holds():
        try:
            seen = read()
        except confluent_kafka.KafkaException as error:
            return str(error)
        return seen == wanted or seen

    return holds
