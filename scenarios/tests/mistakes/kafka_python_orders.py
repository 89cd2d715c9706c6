"""Reads the topic `orders` with kafka-python."""

from kafka import KafkaConsumer
from kafka.consumer.fetcher import ConsumerRecord
from startup import SERVERS


def subscribe() -> KafkaConsumer:
    return KafkaConsumer(
        "orders",
        bootstrap_servers=SERVERS.split(","),
        group_id="billing",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )


def take(consumer: KafkaConsumer) -> list[ConsumerRecord]:
    """Waits for the next orders."""
    # A timeout that ends during a join can hang the client: see docs/findings/kafka-python-misses-its-assignment.md.
    partitions = consumer.poll(timeout_ms=86_400_000, max_records=10)
    return [order for orders in partitions.values() for order in orders]
