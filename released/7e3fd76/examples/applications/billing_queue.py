"""Writes an invoice for each order at least once, as a member of a share group.

With the argument `accept-first`, it accepts orders before their invoices are written, and can lose them.
"""

import os
import sys

from confluent_kafka import AcknowledgeType, KafkaError, KafkaException, Message, Producer, ShareConsumer

brokers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer({**brokers, "enable.idempotence": True})
consumer = ShareConsumer({**brokers, "group.id": "billing", "share.acknowledgement.mode": "explicit"})
consumer.subscribe(["orders"])
errors: list[KafkaError | None] = []


def acknowledge(orders: list[Message], how: AcknowledgeType) -> None:
    for order in orders:
        consumer.acknowledge(order, how)
    consumer.commit_sync()


while True:
    try:
        orders = list(consumer.poll(1))
    except KafkaException as error:
        print(error)
        continue
    errors.clear()
    if "accept-first" in sys.argv:
        acknowledge(orders, AcknowledgeType.ACCEPT)
    for order in orders:
        producer.produce("invoices", order.value(), order.key(), on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    if "accept-first" not in sys.argv:
        acknowledge(orders, AcknowledgeType.RELEASE if any(errors) else AcknowledgeType.ACCEPT)
