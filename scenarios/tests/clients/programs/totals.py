"""totals.py MODE: counts the records of each parity in memory, so a restart makes its totals wrong."""

import collections
import json
import os
import sys
import time

from antithesis.assertions import always, sometimes
from confluent_kafka import Consumer, Producer

servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
consumer = Consumer({**servers, "group.id": "totals", "auto.offset.reset": "earliest", "enable.auto.commit": False})
producer, totals, mode = Producer(servers), collections.Counter(), sys.argv[1]
consumer.subscribe(["in"])
while True:
    records = [record for record in consumer.consume(10, 0.1) if not record.error()]
    for record in records:
        parity = ("even", "odd")[json.loads(record.value())["id"] % 2]
        totals[parity] += 1
        sometimes(totals[parity] > 99, "a total is large", {})
        always(mode != "asserts" or totals[parity] < 9, "a total is small", {"total": totals[parity]})
        if mode == "sorts":
            producer.produce(parity, record.value(), record.key())
        else:
            producer.produce("out", time.strftime("%H:%M") if mode == "stamps" else str(totals[parity]), parity)
    if records:
        producer.flush()
        consumer.commit(asynchronous=False)
