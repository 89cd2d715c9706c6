"""The input of the consumer groups and of the transactional copiers."""

import contextlib
import threading

import confluent_kafka

TOPIC = "orders"
PARTITIONS = 6
# Kafka's own configuration for development does not delay the first rebalance either.
SETTINGS = ["broker.session.timeout.ms=3000", "group.initial.rebalance.delay.ms=0"]


class Orders(threading.Thread):
    """Writes consecutive numbers to all partitions in turn, until `end`."""

    def __init__(self, bootstrap):
        super().__init__()
        self.producer = confluent_kafka.Producer(
            {"bootstrap.servers": bootstrap, "enable.idempotence": True, "log_level": 0}
        )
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
        assert left == 0 and not self.failures, f"{left} records have no result; failures: {self.failures[:3]}"

    def ends(self):
        """Returns the end of each partition, according to the acknowledged records."""
        ends = dict.fromkeys(range(PARTITIONS), 0)
        for partition, offset, _ in self.acked.copy():
            ends[partition] = max(ends[partition], offset + 1)
        return ends


@contextlib.contextmanager
def writing_orders(cluster):
    """Writes until `Orders.end` or the end of the context."""
    orders = Orders(cluster.bootstrap)
    try:
        yield orders
    finally:
        orders.stopping.set()
        orders.join()
