"""Shows that a refused first batch is lost. KAFKA_BOOTSTRAP_SERVERS names a single broker.

A proxy directs the Produce requests to a topic that is created after the first of them. It delays the refusal until the second
request is sent.
"""

import contextlib
import os
import socket
import sys
import threading
import time
from collections.abc import Callable

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

BROKER = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
HOST, PORT = BROKER.split(":")
proxy = socket.create_server(("127.0.0.1", 0))
PROXY_PORT: int = proxy.getsockname()[1]
first_refused, second_sent = threading.Event(), threading.Event()


def address(host: str, port: int) -> bytes:
    return bytes([len(host) + 1]) + host.encode() + port.to_bytes(4, "big")


def request(frame: bytes) -> bytes:
    if b"record-2" in frame:
        second_sent.set()
    return frame.replace(b"orders", b"recent") if b"record-" in frame else frame


def response(frame: bytes) -> bytes:
    if b"recent" in frame:
        first_refused.set()
        second_sent.wait(20)
    return frame.replace(b"recent", b"orders").replace(address(HOST, int(PORT)), address("127.0.0.1", PROXY_PORT))


def forward(source: socket.socket, target: socket.socket, change: Callable[[bytes], bytes]) -> None:
    with contextlib.suppress(OSError), source.makefile("rb") as stream:
        while size := stream.read(4):
            frame = change(stream.read(int.from_bytes(size, "big")))
            target.sendall(len(frame).to_bytes(4, "big") + frame)


def serve() -> None:
    while True:
        client, broker = proxy.accept()[0], socket.create_connection((HOST, int(PORT)))
        for args in (client, broker, request), (broker, client, response):
            threading.Thread(target=forward, args=args, daemon=True).start()


threading.Thread(target=serve, daemon=True).start()
producer = Producer({"bootstrap.servers": f"127.0.0.1:{PROXY_PORT}", "enable.idempotence": True, "log_level": 0})
producer.list_topics("orders", 20)
time.sleep(3)
errors: dict[bytes | None, object] = {}
admin = AdminClient({"bootstrap.servers": BROKER})
for value in b"record-1", b"record-2":
    producer.produce("orders", value, partition=0, on_delivery=lambda error, sent: errors.update({sent.value(): error}))
    if value == b"record-1" and first_refused.wait(20):
        admin.create_topics([NewTopic("recent", 1, 1)])["recent"].result()
        time.sleep(3)
producer.flush(20)
consumer = Consumer({"bootstrap.servers": BROKER, "group.id": "reader", "enable.auto.commit": False})
consumer.assign([TopicPartition("recent", 0, 0)])
stored = [message.value() for message in consumer.consume(2, 5)]
if lost := [sent for sent, error in errors.items() if error is None and sent not in stored]:
    sys.exit(f"{lost} was reported as delivered, but the log has {stored}")
if stored != [b"record-1", b"record-2"]:
    sys.exit(f"the log has {stored}, and the producer reported {errors}")
