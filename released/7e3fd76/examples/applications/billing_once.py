"""Writes an invoice for each order, exactly once. With the argument `offsets-outside`, it makes that mistake.

trial hunt --copies orders:invoices --expect exactly-once --restarts 3 -- python billing_once.py offsets-outside
"""

import os
import signal
import sys

from confluent_kafka import Consumer, Producer

if sys.argv[1:] not in ([], ["offsets-outside"]):
    sys.exit("expected no argument, or offsets-outside")
commits_outside = len(sys.argv) > 1

servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
producer = Producer({"bootstrap.servers": servers, "client.id": "billing-out", "transactional.id": "billing"})
consumer = Consumer(
    {
        "bootstrap.servers": servers,
        "client.id": "billing-in",
        "group.id": "billing",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
)

# The client retries what it can. Any other error ends the process, and the next one continues after the last transaction.
producer.init_transactions()
consumer.subscribe(["orders"])
while True:
    # A transaction can hang: see docs/findings/librdkafka-hangs-on-fenced-coordinator.md. The alarm ends the process.
    signal.alarm(20)
    orders = [order for order in consumer.consume(10, timeout=0.1) if not order.error()]
    if not orders:
        continue
    producer.begin_transaction()
    for order in orders:
        producer.produce("invoices", key=order.key(), value=order.value())
    if commits_outside:
        producer.commit_transaction()
        consumer.commit(asynchronous=False)
    else:
        producer.send_offsets_to_transaction(consumer.position(consumer.assignment()), consumer.consumer_group_metadata())
        producer.commit_transaction()
