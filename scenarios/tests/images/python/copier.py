"""Copies the topic `in` to the topic `out`, at least once. After an error it exits without a commit."""

import os
import signal
import sys

from confluent_kafka import Consumer, KafkaException, Producer

# Process 1 ignores a signal that has no handler.
signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))

servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer({**servers, "enable.idempotence": True})
consumer = Consumer({**servers, "group.id": "copier", "auto.offset.reset": "earliest", "enable.auto.commit": False})
consumer.subscribe(["in"])
results: list[object] = []

try:
    while True:
        records = [record for record in consumer.consume(50, timeout=1) if not record.error()]
        if not records:
            continue
        results.clear()
        for record in records:
            producer.produce("out", record.value(), record.key(), on_delivery=lambda error, _: results.append(error))
        while len(results) < len(records):
            producer.poll(0.5)
        if any(results):
            raise KafkaException(next(filter(None, results)))
        consumer.commit(asynchronous=False)
finally:
    consumer.close()
