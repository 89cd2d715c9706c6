"""Writes an invoice for each order at least once, and leaves its group when it ends."""

import contextlib
import signal
import sys

from confluent_kafka import KafkaException, Producer
from confluent_orders import PRODUCER, Orders, require_delivery
from startup import chosen_mistake

mistake = chosen_mistake("flush-timeout", "commit-on-exit")
producer = Producer(PRODUCER)
orders = Orders()
signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))

try:
    while True:
        batch = orders.take()
        if not batch:
            continue

        for order in batch:
            producer.produce("invoices", order.value(), order.key(), on_delivery=require_delivery)
        if mistake == "flush-timeout":
            producer.flush(10)
        else:
            while producer.flush(10) > 0:
                print("some invoices are not delivered yet", flush=True)

        orders.commit(batch)
finally:
    if mistake == "commit-on-exit":
        # This covers all that was polled, also an unfinished batch.
        with contextlib.suppress(KafkaException):
            orders.consumer.commit(asynchronous=False)
    orders.consumer.close()
