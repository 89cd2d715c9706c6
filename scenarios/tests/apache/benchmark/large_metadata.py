"""KAFKA-16371. One of two offsets in a commit is refused. The group must still be able to read its offsets."""

import contextlib
import os

from confluent_kafka import Consumer, KafkaException, TopicPartition

consumer = Consumer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "group.id": "g"})
both = [TopicPartition("a", 0), TopicPartition("a", 1)]
consumer.committed(both, timeout=20)
with contextlib.suppress(KafkaException):
    consumer.commit(offsets=[TopicPartition("a", 0, 0), TopicPartition("a", 1, 0, "m" * 5000)], asynchronous=False)

errors = [one.error for one in consumer.committed(both, timeout=20) if one.error]
assert not errors, errors
consumer.close()
