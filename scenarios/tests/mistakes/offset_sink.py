"""Stores each order once in SQLite, in one transaction with its offset. It commits nothing to Kafka."""

import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from confluent_orders import CONSUMER, next_order
from startup import chosen_mistake, open_database

mistake = chosen_mistake("resume-off-by-one")
database = open_database("booked (key, value)", "positions (part PRIMARY KEY, position)")
consumer = Consumer(CONSUMER)

topic = consumer.list_topics("orders").topics["orders"]
if topic.error is not None:
    sys.exit(f"cannot list the partitions: {topic.error}")

# A stored position is already the offset of the next order.
starts = dict.fromkeys(topic.partitions, OFFSET_BEGINNING)
for partition, position in database.execute("SELECT part, position FROM positions"):
    starts[partition] = position + 1 if mistake == "resume-off-by-one" else position
consumer.assign([TopicPartition("orders", partition, start) for partition, start in starts.items()])

while True:
    order = next_order(consumer, 1)
    # A reset of the client's position can repeat orders.
    if order is None or order.offset() < starts[order.partition()]:
        continue

    starts[order.partition()] = order.offset() + 1
    with database:
        database.execute("INSERT INTO booked VALUES (?, ?)", (order.key(), order.value()))
        database.execute("REPLACE INTO positions VALUES (?, ?)", (order.partition(), order.offset() + 1))
