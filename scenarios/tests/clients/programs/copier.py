"""Copies `in` to `out`, for test_blame.py and test_guests.py. Each argument turns on one habit or mistake."""

import contextlib
import os
import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer

HABITS = set(sys.argv[1:])
time.sleep(15 * ("slow-start" in HABITS))
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
consumer = Consumer({
    **servers,
    "group.id": "shop",
    "enable.auto.commit": False,
    "heartbeat.interval.ms": 200,
    "partition.assignment.strategy": "cooperative-sticky",
    "auto.offset.reset": "latest" if "default-reset" in HABITS else "earliest",
    "isolation.level": "read_uncommitted" if "reads-aborted" in HABITS else "read_committed",
})
identity = {"transactional.id": "shop"} if "transactions" in HABITS else {"enable.idempotence": True}
producer = Producer({**servers, **identity})
buffer, errors, keys = [], [], set()


def fetch():
    records = [record for record in consumer.consume(100, 0.01 if buffer else 0.3) if not record.error()]
    buffer.extend(reversed(records) if "newest-first" in HABITS else records)


def send(record):
    is_repeated, is_tombstone = record.key() in keys, record.value() is None
    keys.add(record.key())
    if is_repeated and "first-of-each-key" in HABITS or is_tombstone and "skips-tombstones" in HABITS:
        return
    producer.produce(
        "invoices" if "other-topic" in HABITS else "out",
        record.value(),
        record.key(),
        timestamp=int(time.time() * (1 if "seconds" in HABITS else 1000)),
        on_delivery=lambda error, _: error and errors.append(error),
    )


def copy_buffer():
    while buffer:
        send(buffer.pop(0))
        if "drops-buffer" in HABITS:
            time.sleep(0.05)
            producer.flush()
            fetch()
    producer.flush(10 if "flush-with-timeout" in HABITS else -1)
    assert not errors, errors


consumer.subscribe(["in"], on_revoke=lambda *_: "drops-buffer" in HABITS and buffer.clear())
if "transactions" in HABITS:
    producer.init_transactions()
while True:
    fetch()
    if buffer and "transactions" in HABITS:
        producer.begin_transaction()
        copy_buffer()
        time.sleep(15 * ("long-transaction" in HABITS))
        offsets = consumer.position(consumer.assignment())
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
        producer.commit_transaction()
    elif buffer:
        copy_buffer()
        with contextlib.suppress(KafkaException):
            consumer.commit(asynchronous=False)
        if "ends-early" in HABITS:
            break
