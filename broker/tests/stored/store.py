#!/usr/bin/env python3
"""Saves the data directories that a release of the broker writes, in COMMIT.tar.gz.

    store.py COMMIT PATH_OF_ITS_BROKER

Needs confluent-kafka, Java, and in KAFKA_LIBS the folder with the jars of .ci/kafka/pom.xml.
"""

import json
import os
import signal
import socket
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from confluent_kafka import AcknowledgeType, Consumer, Producer, ShareConsumer, TopicPartition
from confluent_kafka.admin import (
    AclBinding,
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

HERE = Path(__file__).resolve().parent
ENDINGS = {"stopped": signal.SIGTERM, "killed": signal.SIGKILL}
SECURED = """node.id=1
process.roles=broker,controller
log.dirs=first,second
controller.listener.names=CONTROLLER
inter.broker.listener.name=CLIENTS
listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
sasl.enabled.mechanisms=SCRAM-SHA-256
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256
sasl.mechanism.controller.protocol=SCRAM-SHA-256
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="admin";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin
"""
CLEANUP = """log.initial.task.delay.ms=0
log.cleaner.backoff.ms=100
log.segment.delete.delay.ms=100
metadata.log.max.snapshot.interval.ms=3000
metadata.log.segment.ms=1000
metadata.max.retention.ms=1000
"""


def send(producer: Producer, value: str, partition: int = 0) -> None:
    producer.produce("orders", key="key", value=value, headers={"header": value}, partition=partition)
    assert producer.flush(30) == 0


def wait_until(holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def fill(servers: str) -> list[Any]:
    """Returns the clients, which must stay connected."""
    base = {"bootstrap.servers": servers, "log_level": 0}
    admin = AdminClient(base)
    config = {"retention.ms": "-1", "internal.segment.bytes": "300", "max.message.bytes": "5000"}
    admin.create_topics([NewTopic("orders", 1, 1, config=config)])["orders"].result()
    plain = Producer(base | {"enable.idempotence": True})
    transactional = Producer(base | {"transactional.id": "writer", "transaction.timeout.ms": 900_000})
    transactional.init_transactions()
    send(plain, "first")
    for value, end in [("committed", transactional.commit_transaction), ("aborted", transactional.abort_transaction)]:
        transactional.begin_transaction()
        send(transactional, value)
        end()
    transactional.begin_transaction()
    send(transactional, "open")
    send(plain, "last")
    clients = [transactional]
    for protocol, offset in [("classic", 1), ("consumer", 2)]:
        member = Consumer(base | {"group.id": protocol, "group.protocol": protocol, "enable.auto.commit": False})
        member.subscribe(["orders"])
        while not member.assignment():
            member.poll(0.1)
        member.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)
        clients.append(member)
    return clients


def fill_secured(servers: str, data: Path) -> None:
    """Writes a compacted log into each directory. Alice is only in a snapshot, and Bob is in the log after it."""
    base = {"bootstrap.servers": servers, "log_level": 0, "security.protocol": "SASL_PLAINTEXT"}
    base |= {"sasl.mechanism": "SCRAM-SHA-256", "sasl.username": "admin", "sasl.password": "admin"}
    admin = AdminClient(base)

    def add_user(name: str, operation: str) -> None:
        mechanism = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096)
        credential = UserScramCredentialUpsertion(name, mechanism, name.encode())
        admin.alter_user_scram_credentials([credential])[name].result()
        acl = AclBinding("topic", "orders", "literal", f"User:{name}", "*", operation, "allow")
        admin.create_acls([acl])[acl].result()

    def logs_with(pattern: str, text: bytes) -> list[Path]:
        return [log for log in data.glob(f"*/{pattern}/*.log") if text in log.read_bytes()]

    config = {"cleanup.policy": "compact", "internal.segment.bytes": "150", "min.cleanable.dirty.ratio": "0"}
    admin.create_topics([NewTopic("orders", 2, 1, config=config)])["orders"].result()
    add_user("alice", "read")
    producer = Producer(base | {"enable.idempotence": True})
    for partition in (0, 1):
        for value in ("replaced", "replaced", "kept", "last"):
            send(producer, value, partition=partition)
    wait_until(lambda: not logs_with("orders-*", b"replaced") and not logs_with("__cluster_metadata-0", b"alice"))
    add_user("bob", "write")
    assert len({log.parent for log in data.glob("*/orders-*")}) == 2


def fill_tiered(servers: str, data: Path) -> None:
    """The first records are only in the store. A share group has accepted two, and released the third."""
    base = {"bootstrap.servers": servers, "log_level": 0}
    admin, producer = AdminClient(base), Producer(base)
    kept = {"retention.ms": "-1"}
    tiered = kept | {"remote.storage.enable": "true", "local.retention.ms": "1", "internal.segment.bytes": "150"}
    for name, config in [("orders", tiered), ("words", kept), ("counts", kept)]:
        admin.create_topics([NewTopic(name, 1, 1, config=config)])[name].result()
    producer.produce("words", key="key", value="word")
    for value in ("first", "second", "third", "last"):
        send(producer, value)

    earliest = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
    group = ConfigResource("group", "workers", incremental_configs=[earliest])
    admin.incremental_alter_configs([group])[group].result()
    with ShareConsumer(base | {"group.id": "workers", "share.acknowledgement.mode": "explicit"}) as worker:
        worker.subscribe(["orders"])
        seen: set[bytes] = set()
        while b"third" not in seen:
            for message in worker.poll(0.5):
                is_done = message.offset() < 2
                worker.acknowledge(message, AcknowledgeType.ACCEPT if is_done else AcknowledgeType.RELEASE)
                seen.add(message.value())
            assert not any(worker.commit_sync().values())

    wait_until(lambda: min(int(log.stem) for log in data.glob("broker-1/orders-0/*.log")) >= 3)


def fill_streams(servers: str) -> None:
    """A streams group has committed an offset. Its member is killed, so it stays in the group."""
    source = HERE.parents[1] / "server/tests/clients/programs/Counter.java"
    java = ["java", "-cp", f"{os.environ['KAFKA_LIBS']}/*", str(source), servers]
    reader = Consumer({"bootstrap.servers": servers, "log_level": 0, "group.id": "counter"})
    with tempfile.TemporaryDirectory() as state, subprocess.Popen([*java, state, "streams"]) as counter:
        try:
            wait_until(lambda: reader.committed([TopicPartition("words", 0)])[0].offset == 1)
        finally:
            counter.kill()


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def store_secured(broker: Path, data: Path, ending: signal.Signals) -> None:
    clients, controller = (f"127.0.0.1:{free_port()}" for _ in range(2))
    addresses = f"listeners=CLIENTS://{clients},CONTROLLER://{controller}\ncontroller.quorum.voters=1@{controller}\n"
    data.mkdir()
    file = data / "server.properties"
    file.write_text(SECURED + CLEANUP + addresses)
    cluster = ["-t", "vPeOCWypqUOSepEvx0cbog", "--add-scram", "SCRAM-SHA-256=[name=admin,password=admin]"]
    subprocess.run([broker, "format", "-c", file, *cluster], cwd=data, check=True)
    with subprocess.Popen([broker, "start", "--log", "warn", "-c", file], cwd=data) as node:
        try:
            fill_secured(clients, data)
        finally:
            node.send_signal(ending)
    file.write_text(SECURED)


def store_dev(broker: Path, data: Path, ending: signal.Signals) -> None:
    port = free_port()
    command = [str(broker), "dev", "--brokers", "1", "--port", str(port), "--dir", str(data)]
    settings = ["offsets.topic.num.partitions", "transaction.state.log.num.partitions"]
    settings += ["transaction.state.log.replication.factor", "transaction.state.log.min.isr"]
    command += ["--format", "json", *(f"--override={key}=1" for key in settings)]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as cluster:
        try:
            assert cluster.stdout is not None
            ready = cluster.stdout.readline()
            clients = fill(f"127.0.0.1:{port}")
        finally:
            cluster.send_signal(ending)
        cluster.communicate()
    del clients
    (data.parent / "dev.json").write_text(json.dumps(json.loads(ready) | {"data": "data"}))


def store_tiered(broker: Path, data: Path, ending: signal.Signals) -> None:
    topics = ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"]
    settings = [*(f"{topic}.num.partitions=1" for topic in topics), "log.segment.delete.delay.ms=100"]
    command = [str(broker), "dev", "--tiered", "--brokers", "1", "--port", "0", "--format", "json", "--dir", data.name]
    command += [f"--override={setting}" for setting in settings]
    with subprocess.Popen(command, stdout=subprocess.PIPE, cwd=data.parent) as cluster:
        try:
            assert cluster.stdout is not None
            servers = json.loads(cluster.stdout.readline())["bootstrap_servers"]
            fill_tiered(servers, data)
            fill_streams(servers)
        finally:
            cluster.send_signal(ending)
        cluster.communicate()


def anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = entry.mtime = 0
    entry.uname = entry.gname = ""
    return entry


def main(commit: str, broker: Path) -> None:
    with tempfile.TemporaryDirectory() as out:
        for name, ending in ENDINGS.items():
            for prefix, store in [("", store_dev), ("secured-", store_secured), ("tiered-", store_tiered)]:
                data = Path(out, prefix + name)
                store(broker, data, ending)
                (data / "ended-ms.txt").write_text(str(time.time_ns() // 1_000_000))
        with tarfile.open(HERE / f"{commit}.tar.gz", "x:gz") as archive:
            archive.add(out, ".", filter=anonymous)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(sys.argv[1], Path(sys.argv[2]).resolve())
