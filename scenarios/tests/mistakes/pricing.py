"""Prices each order, and publishes its invoice at least once, through a small queue."""

import time

from confluent_kafka import Message, Producer
from confluent_orders import PRODUCER, Orders, require_delivery
from startup import chosen_mistake

PRICING_SECONDS = 0.02

mistake = chosen_mistake("full-queue")
producer = Producer({**PRODUCER, "queue.buffering.max.messages": 100})
orders = Orders()


def publish(order: Message) -> None:
    while True:
        try:
            producer.produce("invoices", order.value(), order.key(), on_delivery=require_delivery)
            return
        except BufferError:
            if mistake == "full-queue":
                print("the producer's queue is full", flush=True)
                return
            producer.poll(1)


uncommitted: list[Message] = []
while True:
    for order in orders.take():
        time.sleep(PRICING_SECONDS)
        publish(order)
        uncommitted.append(order)

    # Slow writes do not hold up the pricing. The commit waits for a round in which all are delivered.
    if uncommitted and producer.flush(0.05) == 0:
        orders.commit(uncommitted)
        uncommitted.clear()
