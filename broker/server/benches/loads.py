"""The loads of .ci/compare.py. Each uses librdkafka, and yields measured rounds until it is closed."""

import contextlib
import dataclasses
import functools
import itertools
import pathlib
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Protocol

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

PARTITIONS = 3
CLIENTS = 10
# Seconds, for each single step.
TIMEOUT = 180
VALUE = b"x" * 100
NUMBERS = itertools.count()


class Cluster(Protocol):
    bootstrap: str
    folder: pathlib.Path

    def cpu(self) -> float: ...
    def compiler_cpu(self) -> float: ...


@dataclasses.dataclass
class Round:
    rate: float  # operations per second
    cost: float  # CPU-seconds of all brokers for a million operations
    compiling: float  # the share of JIT compilers in the cost
    latencies: list[float] = dataclasses.field(default_factory=list)  # seconds


def measured(cluster: Cluster, work: Callable[[], int]) -> Round:
    """`work` returns its number of operations."""
    compiler, cpu, began = cluster.compiler_cpu(), cluster.cpu(), time.monotonic()
    count = work()
    took, spent = time.monotonic() - began, cluster.cpu() - cpu
    return Round(count / took, spent / count * 1e6, (cluster.compiler_cpu() - compiler) / spent)


def repeated(cluster: Cluster, seconds: float, operations: list[Callable[[], object]]) -> Round:
    """Repeats each operation on its own thread, without pauses."""
    latencies: list[float] = []

    def repeat(operation: Callable[[], object]) -> None:
        end = time.monotonic() + seconds
        while (began := time.monotonic()) < end:
            operation()
            latencies.append(time.monotonic() - began)

    def work() -> int:
        with ThreadPoolExecutor(len(operations)) as threads:
            list(threads.map(repeat, operations))
        return len(latencies)

    return dataclasses.replace(measured(cluster, work), latencies=latencies)


def until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not holds():
        if time.monotonic() > deadline:
            raise SystemExit(f"not within {TIMEOUT} s: {what}")
        time.sleep(0.05)


def new_producer(cluster: Cluster, settings: dict[str, object]) -> Producer:
    def check(error: KafkaError | None, _: Message) -> None:
        if error:
            raise KafkaException(error)

    return Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all", "on_delivery": check,
                     "delivery.report.only.error": True, "allow.auto.create.topics": False, **settings})


def flush(producer: Producer) -> None:
    if left := producer.flush(TIMEOUT):
        raise SystemExit(f"{left} records were not acknowledged within {TIMEOUT} s")


def create_topic(cluster: Cluster, partitions: int) -> str:
    """Returns when each partition has replicated one record, so that no round pays for the creation."""
    name = f"load-{next(NUMBERS)}"
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.create_topics([NewTopic(name, partitions, 3)])[name].result(TIMEOUT)
    until(f"{name} has all replicas", lambda: replicas(cluster, name) == 3 * partitions)
    producer = new_producer(cluster, {})
    producer.list_topics(name, TIMEOUT)
    for partition in range(partitions):
        producer.produce(name, VALUE, partition=partition)
    flush(producer)
    until(f"{name} is in sync", lambda: 3 * partitions == sum(
        len(partition.isrs) for partition in producer.list_topics(name, TIMEOUT).topics[name].partitions.values()))
    return name


def replicas(cluster: Cluster, topic: str) -> int:
    """The number of the topic's directories, including those that wait for deletion."""
    return len(list(cluster.folder.glob(f"*/{topic}-*")))


@contextlib.contextmanager
def temporary_topic(cluster: Cluster, partitions: int = PARTITIONS) -> Iterator[str]:
    name = create_topic(cluster, partitions)
    with contextlib.suppress(GeneratorExit):
        yield name
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.delete_topics([name])[name].result(TIMEOUT)
    until(f"the files of {name} are deleted", lambda: replicas(cluster, name) == 0)


def create_idle_partitions(cluster: Cluster, count: int) -> None:
    for created in range(0, count, 500):
        create_topic(cluster, min(500, count - created))


def fill(cluster: Cluster, topic: str, records: int, size: int) -> Round:
    producer, value = new_producer(cluster, {}), b"x" * size
    producer.list_topics(topic, TIMEOUT)

    def work() -> int:
        sent = 0
        while sent < records:
            try:
                producer.produce(topic, value, partition=sent % PARTITIONS)
                sent += 1
            except BufferError:
                producer.poll(0.005)
        flush(producer)
        return sent

    return measured(cluster, work)


def produce(cluster: Cluster, records: int, size: int) -> Iterator[Round]:
    """One producer at full speed, with librdkafka's default batches."""
    while True:
        with temporary_topic(cluster) as topic:
            result = fill(cluster, topic, records, size)
        yield result


def consume(cluster: Cluster, records: int, size: int) -> Iterator[Round]:
    """One consumer reads a whole topic. Its queue is large, because it pauses whenever that is full."""
    def work() -> int:
        settings = ["check.crcs=true", "fetch.wait.max.ms=10", "queued.min.messages=10000000",
                    "queued.max.messages.kbytes=1000000"]
        kcat = ["kcat", "-C", "-q", "-e", "-b", cluster.bootstrap, "-t", topic, "-o", "1", "-f", "."]
        kcat += [f"-X{setting}" for setting in settings]
        count = len(subprocess.run(kcat, stdout=subprocess.PIPE, check=True, timeout=TIMEOUT).stdout)
        if count < records:
            raise SystemExit(f"{count} of {records} records came back")
        return count

    with temporary_topic(cluster) as topic:
        fill(cluster, topic, records, size)
        while True:
            yield measured(cluster, work)


def requests(cluster: Cluster, seconds: float) -> Iterator[Round]:
    """One request with one record is in flight."""
    def send() -> None:
        producer.produce(topic, VALUE, partition=0)
        flush(producer)

    with temporary_topic(cluster) as topic:
        # Without a delivery report, `flush` would not wake up at once.
        producer = new_producer(cluster, {"linger.ms": 0, "delivery.report.only.error": False})
        send()
        while True:
            yield repeated(cluster, seconds, [send])


def transactions(cluster: Cluster, seconds: float) -> Iterator[Round]:
    """Ten producers commit transactions of ten records in six partitions."""
    def commit(producer: Producer) -> None:
        producer.begin_transaction()
        for record in range(10):
            producer.produce(topic, VALUE, partition=record % 6)
        producer.commit_transaction(TIMEOUT)

    with temporary_topic(cluster, 6) as topic:
        producers = [new_producer(cluster, {"transactional.id": f"load-{number}", "delivery.report.only.error": False})
                     for number in range(CLIENTS)]
        for producer in producers:
            producer.init_transactions(TIMEOUT)
            producer.list_topics(topic, TIMEOUT)
        while True:
            yield repeated(cluster, seconds, [functools.partial(commit, producer) for producer in producers])


def commits(cluster: Cluster, seconds: float) -> Iterator[Round]:
    """Ten groups have one member each, which commits the offsets of three partitions."""
    def commit(member: Consumer) -> None:
        offset = next(offsets)
        positions = [TopicPartition(topic, partition, offset) for partition in range(PARTITIONS)]
        for result in member.commit(offsets=positions, asynchronous=False):
            if result.error:
                raise KafkaException(result.error)

    def are_assigned() -> bool:
        for member in members:
            member.poll(0)
        return all(member.assignment() for member in members)

    offsets = itertools.count()
    with temporary_topic(cluster) as topic, contextlib.ExitStack() as stack:
        settings = {"bootstrap.servers": cluster.bootstrap, "enable.auto.commit": False}
        members = [Consumer({**settings, "group.id": f"load-{number}"}) for number in range(CLIENTS)]
        for member in members:
            stack.callback(member.close)
            member.subscribe([topic])
        while True:
            until("all members have partitions", are_assigned)
            yield repeated(cluster, seconds, [functools.partial(commit, member) for member in members])
