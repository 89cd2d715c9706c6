"""A classic member that was removed from a mixed group joins with its old id, and commits its former partition."""

import os
import socket
import struct
import sys

from confluent_kafka import Consumer, TopicPartition

SERVERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
NULL = b"\xff\xff"


def text(value: bytes) -> bytes:
    return struct.pack(">h", len(value)) + value


def numbers(*values: int) -> bytes:
    return struct.pack(f">{len(values)}i", *values)


def call(api: int, version: int, body: bytes) -> bytes:
    """Sends a request about the group. Returns the response after its throttle time."""
    host, port = SERVERS.rsplit(":", 1)
    frame = struct.pack(">hhi", api, version, 1) + text(b"classic") + text(b"billing") + body
    with socket.create_connection((host, int(port))) as connection, connection.makefile("rb") as responses:
        connection.sendall(numbers(len(frame)) + frame)
        return responses.read(int.from_bytes(responses.read(4), "big"))[8:]


def join(member: bytes, owned: list[int]) -> tuple[bytes, int]:
    """Sends JoinGroup and SyncGroup, with a session of 6 s. Returns the member's id and generation."""
    topics = numbers(1) + text(b"orders")
    subscription = b"\0\1" + topics + numbers(-1) + topics + numbers(len(owned), *owned)
    protocols = numbers(1) + text(b"cooperative-sticky") + numbers(len(subscription)) + subscription
    response = call(11, 3, numbers(6000, 60_000) + text(member) + text(b"consumer") + protocols)
    (error, generation), rest = struct.unpack(">hi", response[:6]), response[6:]
    # The protocol and the leader come before the id.
    for _ in range(3):
        end = 2 + int.from_bytes(rest[:2], "big")
        member, rest = rest[2:end], rest[end:]
    call(14, 3, numbers(generation) + text(member) + NULL + numbers(0))
    print(f"JoinGroup: error {error}, generation {generation}")
    return member, generation


def commit(member: bytes, generation: int, partition: int, offset: int) -> None:
    one = numbers(1) + text(b"orders") + numbers(1, partition) + struct.pack(">qi", offset, -1) + NULL
    response = call(8, 7, numbers(generation) + text(member) + NULL + one)
    print(f"OffsetCommit in generation {generation}: error {response[-1]}")


owner = Consumer({"bootstrap.servers": SERVERS, "group.id": "billing", "group.protocol": "consumer"})
owner.subscribe(["orders"])
owner.poll(10)
classic, epoch = join(b"", [])
while len(owner.assignment()) == 2:
    owner.poll(1)
    classic, epoch = join(classic, [])
former = 1 - owner.assignment()[0].partition
while len(owner.assignment()) == 1:
    owner.poll(1)
commit(classic, epoch, former, 7)
commit(*join(classic, [former]), former, 7)
if len(owner.assignment()) == 2 and owner.committed([TopicPartition("orders", former)])[0].offset == 7:
    sys.exit(f"The removed member has committed orders-{former}, which another member owns")
