"""Copies `in` to `out` with two threads that share a cursor without a lock, so some schedules skip a record."""

import os
import threading
import time

from confluent_kafka import Consumer, Producer

TICK = 0.002
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer(servers)
consumer = Consumer({**servers, "group.id": "workers", "auto.offset.reset": "earliest", "enable.auto.commit": False})


def forward(batch, cursor):
    while True:
        time.sleep(TICK - time.monotonic() % TICK)
        taken = batch[cursor[0]:][:1]
        if not taken:
            return
        os.access(".", os.R_OK)
        cursor[0] += 1
        producer.produce("out", taken[0].value(), taken[0].key())


consumer.subscribe(["in"])
while True:
    if batch := [record for record in consumer.consume(50, 0.5) if not record.error()]:
        shared = (batch, [0])
        threads = [threading.Thread(target=forward, args=shared) for _ in range(2)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        producer.flush()
        consumer.commit(asynchronous=False)
