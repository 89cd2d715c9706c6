"""Writes an invoice for each order, at least once."""

from kafka import KafkaProducer
from kafka_python_orders import subscribe, take
from startup import SERVERS, chosen_mistake

mistake = chosen_mistake("unchecked-sends")
producer = KafkaProducer(bootstrap_servers=SERVERS.split(","))
consumer = subscribe()

while True:
    deliveries = [producer.send("invoices", order.value, order.key) for order in take(consumer)]
    producer.flush()

    # A flush also returns normally when sends have failed.
    if mistake != "unchecked-sends":
        for delivery in deliveries:
            delivery.get()
    consumer.commit()
