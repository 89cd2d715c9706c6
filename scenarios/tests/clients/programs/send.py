"""Sends 200 orders, ten each second, with the `acks` of its argument."""

import os
import sys
import time

from confluent_kafka import Producer

producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "acks": sys.argv[1]})
for number in range(200):
    producer.produce("orders", str(number))
    producer.poll(0)
    time.sleep(0.1)
sys.exit(producer.flush() > 0)
