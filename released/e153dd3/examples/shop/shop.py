"""What the services of the shop share: the switch for mistakes, and their use of Kafka."""

import json
import os
from collections.abc import Iterator

from confluent_kafka import Consumer, KafkaException, Producer

MISTAKES = {
    "dual-write": "api writes to the database and to Kafka, without an outbox",
    "not-idempotent": "ledger books an invoice again when it gets it again",
    "commit-first": "ledger commits its offsets before it writes",
    "outbox-cursor": "relay reads only beyond its last position, and so skips a late transaction",
    "zombie": "ledger trusts that it still owns its partition when it writes",
}
MISTAKE = os.environ.get("MISTAKE")
if MISTAKE and MISTAKE not in MISTAKES:
    raise SystemExit(f"unknown MISTAKE; expected one of {', '.join(MISTAKES)}")

CUSTOMERS = 3
# Without keep-alive, a client waits for ever for the answer of a server that has lost its power.
DATABASE = "host=db dbname=postgres connect_timeout=10 keepalives_idle=10 keepalives_interval=5"
SERVERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]


def batches(group: str, topic: str, size: int, commits_first: bool = False) -> Iterator[list[int]]:
    """Yields the ids in a topic. It commits their offsets when the caller asks for more, and never after an exception."""
    consumer = Consumer({
        "bootstrap.servers": SERVERS, "group.id": group, "client.id": group,
        "auto.offset.reset": "earliest", "enable.auto.commit": False, "allow.auto.create.topics": True,
    })
    consumer.subscribe([topic])
    try:
        while True:
            records = [record for record in consumer.consume(size, timeout=1) if not record.error()]
            if not records:
                continue
            if commits_first:
                consumer.commit(asynchronous=False)
            yield [json.loads(record.value() or "")["id"] for record in records]
            if not commits_first:
                consumer.commit(asynchronous=False)
    finally:
        consumer.close()


class Invoices:
    """Writes to the topic of that name."""

    def __init__(self) -> None:
        self.producer = Producer({"bootstrap.servers": SERVERS, "client.id": "invoices", "enable.idempotence": True})

    def send(self, orders: list[int]) -> None:
        """Returns when Kafka has acknowledged all of them."""
        results: list[object] = []
        for order in orders:
            key, value = str(order % CUSTOMERS), json.dumps({"id": order})
            self.producer.produce("invoices", value, key, on_delivery=lambda error, _: results.append(error))
        while len(results) < len(orders):
            self.producer.poll(0.5)
        if any(results):
            raise KafkaException(next(filter(None, results)))
