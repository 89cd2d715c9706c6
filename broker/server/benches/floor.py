"""Three processes that only move bytes as three brokers do. Each leads one partition, and follows the other two.

A leader reads a batch from TCP, appends it to a file, and sends it from there to both followers, which append it too. Nothing is
parsed, checked or indexed. The interpreter adds little, because a batch has hundreds of kilobytes.
"""

import multiprocessing
import os
import socket
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Connection
from pathlib import Path

NODES = 3
# Where a replica gets its batches, and its followers.
Replica = tuple[socket.socket, list[socket.socket]]


def connect() -> tuple[socket.socket, socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        ends = socket.create_connection(listener.getsockname()), listener.accept()[0]
    for end in ends:
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return ends


def replicate(replica: Replica, folder: str, batches: int, size: int) -> None:
    (source, followers), batch = replica, bytearray(size)
    log, _ = tempfile.mkstemp(dir=folder)
    for number in range(batches):
        if source.recv_into(batch, size, socket.MSG_WAITALL) != size or os.write(log, batch) != size:
            raise OSError("a batch is incomplete")

        for follower in followers:
            sent = 0
            while sent < size:
                sent += os.sendfile(follower.fileno(), log, number * size + sent, size - sent)
        for follower in followers:
            follower.recv(1)
        source.send(b".")


def node(replicas: list[Replica], folder: str, batches: int, size: int, result: Connection) -> None:
    began = time.process_time()
    with ThreadPoolExecutor(len(replicas)) as threads:
        list(threads.map(lambda replica: replicate(replica, folder, batches, size), replicas))
    result.send(time.process_time() - began)


def cpu_seconds(parent: Path, batches: int, size: int) -> float:
    """What all nodes spend on this many batches for each partition. As with a broker, the client does not count."""
    replicas: list[list[Replica]] = [[] for _ in range(NODES)]
    clients = []
    for leader in range(NODES):
        (client, source), links = connect(), [connect() for _ in range(NODES - 1)]
        clients.append(client)
        replicas[leader].append((source, [near for near, _ in links]))
        for distance, (_, far) in enumerate(links, 1):
            replicas[(leader + distance) % NODES].append((far, []))

    context, batch = multiprocessing.get_context("fork"), b"x" * size
    results, result = context.Pipe()
    with tempfile.TemporaryDirectory(dir=parent) as folder:
        for own in replicas:
            context.Process(target=node, args=(own, folder, batches, size, result), daemon=True).start()
        for client in clients:
            client.settimeout(60)

        for _ in range(batches):
            for client in clients:
                client.sendall(batch)
            for client in clients:
                client.recv(1)
        return sum(float(results.recv()) for _ in replicas)
