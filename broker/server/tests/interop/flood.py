"""A producer at full speed, and the check that the cluster kept what it acknowledged."""

import array
import collections
import contextlib
import threading
import time

import confluent_kafka
from confluent_kafka.admin import AdminClient, NewTopic

# Shorter timeouts, so that the cluster notices a lost broker soon.
SETTINGS = ["broker.session.timeout.ms=3000", "replica.lag.time.max.ms=10000"]


class Flood:
    """An idempotent acks=all producer at full speed in a thread, and the offsets of its acknowledged records."""

    PARTITIONS = 4

    def __init__(self, bootstrap, topic):
        self.topic = topic
        self.producer = confluent_kafka.Producer(
            {
                "bootstrap.servers": bootstrap,
                "acks": "all",
                "enable.idempotence": True,
                "linger.ms": 5,
                "delivery.timeout.ms": 120_000,
                "queue.buffering.max.messages": 50_000,
                "reconnect.backoff.max.ms": 500,
            }
        )
        self.acked = [array.array("q") for _ in range(self.PARTITIONS)]  # index: sequence; value: offset, -1 unknown
        self.failures = collections.Counter()
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.pour)
        self.thread.start()

    def pour(self):
        padding = b"." * 84
        while not self.stopping.is_set():
            for partition, acked in enumerate(self.acked):
                n = len(acked)
                acked.append(-1)
                while True:
                    try:
                        self.producer.produce(
                            self.topic, b"%016d" % n + padding, partition=partition, on_delivery=self.delivered
                        )
                        break
                    except BufferError:
                        self.producer.poll(0.05)
            self.producer.poll(0)

    def delivered(self, error, message):
        if error is not None:
            self.failures[str(error)] += 1
        else:
            self.acked[message.partition()][int(message.value()[:16])] = message.offset()

    def end(self):
        self.stopping.set()
        self.thread.join()
        left = self.producer.flush(120)
        assert left == 0, f"{left} records have no result"


@contextlib.contextmanager
def flooding(cluster):
    """Creates the topic `flood`, and writes to it until `Flood.end` or the end of the context."""
    client = AdminClient({"bootstrap.servers": cluster.bootstrap})
    client.create_topics([NewTopic("flood", Flood.PARTITIONS, 3)])["flood"].result(20)
    cluster.await_isr(["flood"])
    flood = Flood(cluster.bootstrap, "flood")
    try:
        yield flood
    finally:
        flood.stopping.set()
        flood.thread.join()


def assert_intact(flood, bootstrap):
    """Checks that no acknowledged record is lost, duplicated, out of order, or at a different offset."""
    for partition, acked in enumerate(flood.acked):
        consumer = confluent_kafka.Consumer(
            {"bootstrap.servers": bootstrap, "group.id": "unused", "enable.auto.commit": False}
        )
        low, high = consumer.get_watermark_offsets(confluent_kafka.TopicPartition(flood.topic, partition), 20)
        consumer.assign([confluent_kafka.TopicPartition(flood.topic, partition, 0)])
        assert low == 0, f"log start {low}"
        position, last, seen, deadline = 0, -1, 0, time.monotonic() + 120
        while position < high and time.monotonic() < deadline:
            for message in consumer.consume(10_000, 0.5):
                assert message.error() is None, message.error()
                n, offset = int(message.value()[:16]), message.offset()
                where = f"partition {partition} offset {offset} record {n}"
                assert n > last, f"{where} comes after record {last}: duplicated or out of order"
                assert acked[n] in (-1, offset), f"{where} was acknowledged at {acked[n]}"
                lost = sum(1 for skipped in range(last + 1, n) if acked[skipped] >= 0)
                assert lost == 0, f"{where}: {lost} acknowledged records before it are lost"
                last, position, seen = n, offset + 1, seen + 1
        consumer.close()
        assert position >= high, f"partition {partition} read to {position} of {high}"
        lost = sum(1 for n in range(last + 1, len(acked)) if acked[n] >= 0)
        assert lost == 0, f"partition {partition}: {lost} acknowledged records are lost at the end"
