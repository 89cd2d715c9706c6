"""Writes an invoice for each order, at least once. With an argument, it makes that mistake.

trial hunt --copies orders:invoices -- python billing.py commit-before-flush
"""

import os
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

MISTAKES = ["no-idempotence", "commit-before-flush", "ignore-errors"]
mistake = sys.argv[1] if len(sys.argv) > 1 else None
if mistake is not None and mistake not in MISTAKES:
    sys.exit(f"expected one of {MISTAKES}")

servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
producer = Producer({"bootstrap.servers": servers, "client.id": "billing-out", "enable.idempotence": mistake != "no-idempotence"})
consumer = Consumer(
    {
        "bootstrap.servers": servers,
        "client.id": "billing-in",
        "group.id": "billing",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)


def delivered(error: KafkaError | None, _: Message) -> None:
    if error is not None and mistake != "ignore-errors":
        # Its order is not committed, so the next process reads it again.
        raise KafkaException(error)


def commit() -> None:
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        print(f"the next commit has to cover this one: {error}", file=sys.stderr)


consumer.subscribe(["orders"])
while True:
    orders = [order for order in consumer.consume(10, timeout=0.1) if not order.error()]
    if not orders:
        continue
    for order in orders:
        producer.produce("invoices", key=order.key(), value=order.value(), on_delivery=delivered)
    if mistake == "commit-before-flush":
        commit()
        producer.flush()
    else:
        producer.flush()
        commit()
