"""Unmodified clients copy records exactly once, while every broker is killed and restarted.

Each client copies the same input in transactions to a topic of its own. In the end, each topic must contain each
record once.
"""

import collections
import signal
import sys
import time

import confluent_kafka
import pytest
from confluent_kafka import KafkaError, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from orders import PARTITIONS, SETTINGS, TOPIC, writing_orders
from testbed import JAVA, TUTORIALS, Process, Processes, java, running, until

pytestmark = pytest.mark.part("transactions")

CLIENTS = {
    "confluent-kafka": [sys.executable, "confluent_copier.py"],
    "kafka-python": [sys.executable, "kafka_python_copier.py"],
    "kafkajs": ["node", "kafkajs_copier.js"],
    "java": [*JAVA, "JavaCopier.java"],
}
# When the coordinator of kafka-python 3.0.12 dies, it finds the new one, but does not repeat its request there, and
# waits forever.
NEEDS_ITS_COORDINATOR = {"kafka-python"}
# librdkafka 2.16 forgets a broker that is missing in the metadata. If that was the coordinator of a group, a
# transaction may wait for it forever, also with Apache Kafka 4.3.1. Only a new process continues; it starts when no
# record was copied for so many seconds.
MAY_STAND_STILL = {"confluent-kafka": 25}


class Copier:
    """A client that copies the orders. A fatal error ends its process, and then it starts again."""

    def __init__(self, client, cluster, folder):
        self.client, self.cluster, self.folder = client, cluster, folder
        self.topic, self.processes = f"copy-{client}", []
        self.reader, self.seen = consumer_of(cluster, self.topic), set()
        self.moved_at = 0
        self.start()

    def start(self):
        *program, script = CLIENTS[self.client]
        args = [*program, str(TUTORIALS / script), self.cluster.bootstrap, self.client, TOPIC, self.topic]
        self.processes.append(Process(f"{self.topic}-{len(self.processes)}", args, self.folder))

    def keep_running(self):
        patience = MAY_STAND_STILL.get(self.client)
        if patience is not None and time.monotonic() - self.moved_at > patience:
            self.processes[-1].end(signal.SIGKILL)
            self.moved_at = time.monotonic()
        if self.processes[-1].process.poll() is not None:
            assert len(self.processes) < 20, f"it ended 20 times: {self.processes[-1].last_error()}"
            self.start()

    def lacks(self, wanted):
        """Reads on, and returns how many of these records are not yet in the copy."""
        messages = [message for message in self.reader.consume(5000, 0.3) if message.error() is None]
        self.seen.update((message.partition(), int(message.value())) for message in messages)
        if messages:
            self.moved_at = time.monotonic()
        return len(wanted - self.seen)

    def copied(self, isolation="read_committed"):
        """Counts how often each record is in the copy. No client may write to it meanwhile."""
        found = read_all(self.cluster, self.topic, isolation)
        return collections.Counter((message.partition(), int(message.value())) for message in found)


class WordCount:
    """An application of Kafka Streams that counts the last digits of the orders."""

    def __init__(self, cluster, folder):
        self.cluster, self.folder, self.starts = cluster, folder, 0
        self.start()

    def start(self):
        self.starts += 1
        args = [self.cluster.bootstrap, "word-count", TOPIC, "counts", str(self.folder / "word-count-state")]
        command = [*JAVA, str(TUTORIALS / "WordCount.java"), *args]
        self.process = Process(f"word-count-{self.starts}", command, self.folder)

    def crash(self):
        self.process.end(signal.SIGKILL)
        self.start()

    def counts(self):
        """Returns the last count of each word."""
        return {message.key().decode(): int(message.value()) for message in read_all(self.cluster, "counts")}


def read_all(cluster, topic, isolation="read_committed"):
    """Returns all records of a topic."""
    consumer = consumer_of(cluster, topic, isolation)
    records, ended = [], set()
    deadline = time.monotonic() + 60
    while len(ended) < PARTITIONS:
        assert time.monotonic() < deadline, f"{topic} cannot be read to its end; partitions that can: {ended}"
        for message in consumer.consume(1000, 1):
            if message.error() is None:
                records.append(message)
            elif message.error().code() == KafkaError._PARTITION_EOF:
                ended.add(message.partition())
    consumer.close()
    return records


def consumer_of(cluster, topic, isolation="read_committed"):
    """Returns a consumer at the beginning of the topic."""
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": cluster.bootstrap,
            "group.id": "reader",
            "isolation.level": isolation,
            "enable.partition.eof": True,
            "auto.offset.reset": "earliest",
            "log_level": 0,
        }
    )
    consumer.assign([TopicPartition(topic, partition, 0) for partition in range(PARTITIONS)])
    return consumer


def progress(copiers, orders):
    """Waits until every client has copied what was there at the beginning."""
    before = len(orders.acked)
    until(10, "new records", lambda: orders.stopping.is_set() or len(orders.acked) > before + 100)
    wanted = {(partition, value) for partition, _, value in orders.acked.copy()}
    for copier in copiers:
        copier.moved_at = time.monotonic()

    def missing():
        behind = {}
        for copier in copiers:
            copier.keep_running()
            if left := copier.lacks(wanted):
                behind[copier.client] = left
        return behind or True

    until(90, f"copies of {len(wanted)} records", missing)


@pytest.fixture(scope="module")
def cluster(folder):
    with running(Processes(folder, SETTINGS)) as cluster:
        topics = [TOPIC, "counts", *(f"copy-{client}" for client in CLIENTS)]
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
        for created in admin.create_topics([NewTopic(topic, PARTITIONS, 3) for topic in topics]).values():
            created.result(20)
        cluster.await_isr(topics)
        yield cluster


@pytest.fixture(scope="module")
def orders(cluster):
    with writing_orders(cluster) as orders:
        yield orders


@pytest.fixture(scope="module")
def copiers(folder, cluster, orders):
    """The copiers that run during the kills."""
    copiers = [Copier(client, cluster, folder) for client in CLIENTS if client not in NEEDS_ITS_COORDINATOR]
    yield copiers
    for copier in copiers:
        copier.processes[-1].process.kill()


@pytest.fixture(scope="module")
def all_copiers(folder, cluster, copiers):
    """Starts the remaining copiers, and returns the copier of each client."""
    late = [Copier(client, cluster, folder) for client in NEEDS_ITS_COORDINATOR]
    yield {copier.client: copier for copier in copiers + late}
    for copier in late:
        copier.processes[-1].process.kill()


@pytest.fixture(scope="module")
def words(folder, cluster, orders):
    words = WordCount(cluster, folder)
    yield words
    words.process.process.kill()


@pytest.fixture(scope="module")
def clients_stop(all_copiers, words):
    words.process.end(signal.SIGINT)
    for copier in all_copiers.values():
        copier.processes[-1].end(signal.SIGINT)


def test_clients_copy_records(copiers, words, orders):
    progress(copiers, orders)


@pytest.mark.parametrize("node", [1, 2, 3])
def test_clients_continue_after_a_broker_is_killed(cluster, copiers, words, orders, node):
    cluster.processes[node].end(signal.SIGKILL)
    # Other brokers take over meanwhile. librdkafka does not look for another group coordinator before the old one
    # refuses a request, so some clients continue only after the restart.
    time.sleep(6)
    cluster.restart(node)
    cluster.await_isr([TOPIC, "__transaction_state", *(copier.topic for copier in copiers)])
    progress(copiers, orders)
    words.crash()


def test_every_record_of_the_producer_is_acknowledged(orders):
    orders.end()


@pytest.mark.parametrize("client", sorted(CLIENTS, key=lambda client: client in NEEDS_ITS_COORDINATOR))
def test_every_record_was_copied_exactly_once(all_copiers, orders, client):
    copier = all_copiers[client]
    progress([copier], orders)
    wanted = collections.Counter((partition, value) for partition, _, value in orders.acked)
    copied = copier.copied()
    assert copied == wanted, f"missing or repeated: {list((wanted - copied + (copied - wanted)).items())[:5]}"
    assert copier.copied("read_uncommitted") >= copied


def test_kafka_streams_counted_every_record_exactly_once(words, orders):
    wanted = collections.Counter(str(value)[-1] for _, _, value in orders.acked)
    until(90, f"the counts {dict(wanted)}", lambda: (found := words.counts()) == wanted or found)


def test_kafka_transactions_lists_every_client_with_no_open_transaction(cluster, clients_stop):
    servers = ["--bootstrap-server", cluster.bootstrap]
    rows = [line.split() for line in java("transactions", *servers, "list").splitlines()[1:]]
    states = {row[0]: row[3] for row in rows}
    assert states.keys() >= CLIENTS.keys() and any(id.startswith("word-count") for id in states), states
    assert set(states.values()) <= {"CompleteCommit", "CompleteAbort", "Empty"}, states


def test_kafka_transactions_finds_no_hanging_transaction(cluster, clients_stop):
    servers = ["--bootstrap-server", cluster.bootstrap]
    for id in (1, 2, 3):
        output = java("transactions", *servers, "find-hanging", "--broker-id", str(id)).splitlines()
        assert len(output) <= 1, output


def test_every_process_exits_with_0_after_sigterm(cluster):
    cluster.stop()


def test_kafka_dump_log_decodes_our_transactions(cluster):
    files = [str(path) for path in cluster.dir(1).glob("__transaction_state-*/*.log") if path.stat().st_size]
    output = java("dump-log", "--transaction-log-decoder", "--files", ",".join(files))
    assert "isvalid: false" not in output, "a batch is invalid"
    found = {client for client in CLIENTS if f'"transactionalId":"{client}"' in output}
    assert found == CLIENTS.keys(), f"{found} {output[-500:]}"
