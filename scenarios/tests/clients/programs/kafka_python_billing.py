"""Writes an invoice for each order, at least once, with kafka-python."""

import contextlib
import os

from kafka import KafkaConsumer, KafkaProducer
from kafka.errors import KafkaError

servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(",")
producer = KafkaProducer(bootstrap_servers=servers, acks="all")
consumer = KafkaConsumer("orders", bootstrap_servers=servers, group_id="billing", auto_offset_reset="earliest", enable_auto_commit=False)
while True:
    # With a short timeout it can hang: see docs/findings/kafka-python-misses-its-assignment.md.
    orders = [order for part in consumer.poll(timeout_ms=60_000, max_records=10).values() for order in part]
    # An error ends the process. Its order is not committed, so the next process reads it again.
    for delivery in [producer.send("invoices", order.value, order.key) for order in orders]:
        delivery.get()
    if orders:
        with contextlib.suppress(KafkaError):
            consumer.commit()
