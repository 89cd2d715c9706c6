"""KAFKA-19367. A producer restarts with an open transaction in the last epoch of its id. It must get a new one."""

import socket
import struct
import time

INIT_PRODUCER_ID, ADD_PARTITIONS, FIND_COORDINATOR = 22, 24, 10
LAST_EPOCH = 32766
NAME = b"\0\1t"
broker = socket.create_connection(("127.0.0.1", 9092)).makefile("rwb")


def call(api, body):
    """Sends version 1 of a request, and returns the response after its throttle time."""
    broker.write(struct.pack(">ihhih", 10 + len(body), api, 1, 0, 0) + body)
    broker.flush()
    return broker.read(int.from_bytes(broker.read(4)))[8:]


def start_producer():
    for _ in range(100):
        error, producer, epoch = struct.unpack(">hqh", call(INIT_PRODUCER_ID, NAME + struct.pack(">i", 5000)))
        if error == 0:
            return producer, epoch
        time.sleep(0.2)
    raise SystemExit(f"InitProducerId still gets error {error} after 20 s")


call(FIND_COORDINATOR, NAME + b"\1")
while (started := start_producer())[1] < LAST_EPOCH:
    pass
assert call(ADD_PARTITIONS, NAME + struct.pack(">qhih1sii", *started, 1, 1, b"a", 1, 0))[-2:] == b"\0\0"
assert start_producer()[0] != started[0]
