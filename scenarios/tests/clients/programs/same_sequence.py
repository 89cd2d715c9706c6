"""An idempotent producer with a bug: it sends five different records with the same sequence number. Each is acknowledged; one is stored."""

import os
import socket
import struct
import time


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def ask(key, version, body):
    frame = struct.pack(">hhih", key, version, 1, 4) + b"shop" + body
    link.write(struct.pack(">i", len(frame)) + frame)
    link.flush()
    return link.read(struct.unpack(">i", link.read(4))[0])[4:]


def send(value):
    record, now = bytes([0, 0, 0, 1, 2 * len(value)]) + value + b"\0", int(time.time() * 1000)
    tail = struct.pack(">hiqqqhii", 0, 0, now, now, producer_id, epoch, 0, 1) + bytes([2 * len(record)]) + record
    batch = struct.pack(">qiibI", 0, len(tail) + 9, -1, 2, crc32c(tail)) + tail
    response = ask(
        0, 7, struct.pack(">hhiih", -1, -1, 30000, 1, 3) + b"out" + struct.pack(">iii", 1, 0, len(batch)) + batch
    )
    return struct.unpack_from(">h", response, 17)[0]


for server in os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(","):
    link = socket.create_connection(server.rsplit(":", 1)).makefile("rwb")
    error = 1
    while error:
        _, error, producer_id, epoch = struct.unpack(">ihqh", ask(22, 1, struct.pack(">hi", -1, 60000)))
        time.sleep(0.05)
    if send(b"order 1") == 0:  # This broker is the leader.
        assert all(send(b"order %d" % n) == 0 for n in range(2, 6))
        break
