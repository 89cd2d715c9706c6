"""Reads `in` up to its end, as a service loads a table, and then copies the records to `out` and exits.

An argument names a wrong assumption about offsets:
from-zero: a log starts at offset 0.
consecutive: the next record has the next offset.
last-before-end: the last record of a log has the offset before the log's end.
"""

import os
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition

mistakes = sys.argv[1:]
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
consumer = Consumer({**servers, "group.id": "loader", "enable.auto.commit": False, "enable.partition.eof": True})
partitions = consumer.list_topics("in").topics["in"].partitions
ends = {number: consumer.get_watermark_offsets(TopicPartition("in", number))[1] for number in partitions}
consumer.assign([TopicPartition("in", number, 0 if "from-zero" in mistakes else OFFSET_BEGINNING) for number in ends])

records: list[Message] = []
expected: dict[int, int] = {}
while ends:
    record = consumer.poll(1)
    if record is None:
        continue
    partition, offset, error = record.partition() or 0, record.offset() or 0, record.error()
    if error is not None:
        if error.code() != KafkaError._PARTITION_EOF:
            sys.exit(str(error))
        if "last-before-end" not in mistakes:
            ends.pop(partition, None)
        continue

    if "consecutive" not in mistakes or expected.get(partition, offset) == offset:
        records.append(record)
        expected[partition] = offset + 1
    if offset + 1 == ends.get(partition):
        del ends[partition]

errors: list[KafkaError | None] = []
producer = Producer({**servers, "enable.idempotence": True, "max.in.flight": 1})
for record in records:
    producer.produce("out", record.value(), record.key(), on_delivery=lambda error, _: errors.append(error))
producer.flush()
sys.exit(any(errors))
