"""A member of a group that polls for 45 s, and leaves in order. Its argument is its session.timeout.ms."""

import os
import signal
import sys
import time

from confluent_kafka import Consumer

signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
consumer = Consumer({"bootstrap.servers": servers, "group.id": "billing", "session.timeout.ms": sys.argv[1]})
consumer.subscribe(["orders"])

end = time.monotonic() + 45
try:
    while time.monotonic() < end:
        consumer.poll(0.5)
finally:
    consumer.close()
