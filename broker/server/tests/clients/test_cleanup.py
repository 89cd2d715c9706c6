"""Retention, compaction and snapshots with Apache Kafka's own programs: its broker, its dump tool, Streams and Connect."""

import json
import pathlib
import shutil
import time
import urllib.request

import confluent_kafka
import pytest
from single import Single
from testbed import BROKER, JAVA, Dev, Process, free_ports, java, run, until

pytestmark = pytest.mark.long

COMPACT = {"cleanup.policy": "compact", "segment.ms": "200", "min.cleanable.dirty.ratio": "0"}
SNAPSHOTS = ["metadata.log.max.snapshot.interval.ms=1000"]


def write_history(node, topic):
    """Writes values, tombstones and transactions with several codecs. Returns the last committed value of each key."""
    state = {}
    writer = confluent_kafka.Producer(node.config(transactional_id=topic, compression_type="lz4"))
    writer.init_transactions(30)
    for turn, codec in enumerate(["none", "gzip", "snappy", "zstd"] * 2):
        plain = confluent_kafka.Producer(node.config(enable_idempotence=True, compression_type=codec))
        writer.begin_transaction()
        for number in range(turn, 300, 2):
            key, value = f"key-{number % (50 + 9 * turn)}".encode(), None if number % 7 == 0 else b"%d" % number * 30
            plain.produce(topic, value, key, headers=[("turn", str(turn))])
            state[key] = value
        plain.flush(30)
        changes = {f"key-{number}".encode(): b"turn %d" % turn for number in range(turn, 60, 5)}
        for key, value in changes.items():
            writer.produce(topic, value, key)
        writer.flush(30)
        if turn % 3:
            writer.commit_transaction(30)
            state.update(changes)
        else:
            writer.abort_transaction(30)
        time.sleep(0.3)
    return {key: value for key, value in state.items() if value is not None}


def dump(*args):
    output = java("dump-log", *args)
    for word in ["isvalid: false", "ismatch", "out of order", "Exception", "Error at"]:
        assert word not in output, f"{word} in {output[max(0, output.find(word) - 300):][:900]}"
    return output


@pytest.mark.parametrize(("cleaner", "server"), [("ours", "kafka"), ("kafka", "ours")])
def test_one_broker_serves_the_same_records_from_a_partition_that_the_other_has_cleaned(tmp_path, cleaner, server):
    first, second = Single(cleaner, tmp_path, SNAPSHOTS), Single(server, tmp_path)
    with first:
        first.create("state", COMPACT)
        state = write_history(first, "state")
        first.await_cleaning("state")
        records = [first.read("state", isolation) for isolation in ("read_committed", "read_uncommitted")]
    last = {key: value for _, key, value, *_ in records[0]}
    assert {key: value for key, value in last.items() if value is not None} == state, "the last values differ"
    assert len(records[1]) < records[1][-1][0] / 2, f"{len(records[1])} records are left"

    files = [path for path in (first.data / "state-0").iterdir() if path.name != "partition.metadata"]
    output = dump("--deep-iteration", "--files", ",".join(str(path) for path in files if path.suffix == ".log"))
    assert "deleteHorizonMs: OptionalLong[" in output, "no batch has a delete horizon"
    snapshot = max((first.data / "__cluster_metadata-0").glob("*.checkpoint"))
    output = dump("--cluster-metadata-decoder", "--files", str(snapshot))
    assert '"name":"state"' in output and "SnapshotFooter" in output, output[-600:]

    with second:
        second.create("state", {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "1"})
    for path in (second.data / "state-0").glob("0*"):
        path.unlink()
    # The copy is recovered like a log after a crash.
    for name in [".kafka_cleanshutdown", "recovery-point-offset-checkpoint", "state-0/leader-epoch-checkpoint"]:
        (second.data / name).unlink(missing_ok=True)
    for path in files:
        shutil.copy(path, second.data / "state-0")
    with second:
        served = [second.read("state", isolation) for isolation in ("read_committed", "read_uncommitted")]
    assert served == records, f"{[len(one) for one in served]} records instead of {[len(one) for one in records]}"


def test_kafka_streams_restores_its_state_from_a_compacted_changelog(tmp_path):
    with Single("ours", tmp_path) as node:
        node.create("words", {})
        node.create("counts", {})
        producer = confluent_kafka.Producer(node.config())
        source = pathlib.Path(__file__).with_name("programs") / "Counter.java"
        for turn in (1, 2):
            # Each instance begins without local state.
            args = [*JAVA, str(source), node.bootstrap, str(tmp_path / f"state-{turn}")]
            counter = Process(f"counter-{turn}", args, tmp_path)
            try:
                counter.wait_for("RUNNING", 120)
                for number in range(1000):
                    producer.produce("words", b"", f"word-{number % 10}".encode())
                    if number % 100 == 99:
                        producer.flush(30)
                        time.sleep(0.3)
                wanted = {f"word-{number}".encode(): b"%d" % (100 * turn) for number in range(10)}
                until(60, "the counts", lambda: {k: v for _, k, v, *_ in node.read("counts")} == wanted)  # noqa: B023
            finally:
                counter.end()
            node.await_cleaning("counter-counts-changelog")
        left = len(node.read("counter-counts-changelog"))
    assert left < 1000, f"{left} of 2000 records are in the changelog"


def test_kafka_connect_continues_from_its_compacted_topics(tmp_path):
    with Single("ours", tmp_path, ["log.roll.ms=200", "log.cleaner.min.cleanable.ratio=0"]) as node:
        url, lines = f"http://127.0.0.1:{free_ports(1)[0]}", tmp_path / "lines.txt"
        converter = "org.apache.kafka.connect.storage.StringConverter"
        settings = [f"bootstrap.servers={node.bootstrap}", "group.id=connect", f"listeners={url}",
                    f"key.converter={converter}", f"value.converter={converter}", "offset.flush.interval.ms=100",
                    "offset.storage.partitions=1", "plugin.discovery=service_load"]
        for topic in ("config", "offset", "status"):
            settings += [f"{topic}.storage.topic=connect-{topic}", f"{topic}.storage.replication.factor=1"]
        (tmp_path / "connect.properties").write_text("\n".join(settings))
        connector = {"connector.class": "FileStreamSource", "file": str(lines), "topic": "lines"}
        node.create("lines", {})
        lines.touch()

        def configured():
            request = urllib.request.Request(f"{url}/connectors/lines/config", json.dumps(connector).encode(),
                                             {"Content-Type": "application/json"}, method="PUT")
            try:
                return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30).status < 300
            except OSError as error:
                return error

        wanted = []
        for turn in (1, 2):
            main = "org.apache.kafka.connect.cli.ConnectDistributed"
            worker = Process(f"connect-{turn}", [*JAVA, main, str(tmp_path / "connect.properties")], tmp_path)
            try:
                if turn == 1:
                    until(120, "Connect takes a connector", configured)
                for _ in range(4):
                    wanted.append(b"line %d" % len(wanted))
                    lines.write_bytes(b"".join(line + b"\n" for line in wanted))
                    until(120, "each line once", lambda: (got := [v for _, _, v, *_ in node.read("lines")]) == wanted or got)
            finally:
                worker.end()
            node.await_cleaning("connect-offset")


def test_broker_dev_holds_its_disk_use_flat_with_a_short_retention(tmp_path):
    cluster = Dev(tmp_path)
    limits = ["log.retention.ms=3000", "log.retention.check.interval.ms=500", "log.segment.bytes=1048576",
              "log.segment.delete.delay.ms=100", "log.initial.task.delay.ms=0"]
    args = [BROKER, "dev", "--port", str(cluster.ports[0]), "--dir", str(cluster.data)]
    process = Process("dev", [*args, *(word for limit in limits for word in ("--override", limit))], tmp_path)
    try:
        process.wait_for("are ready after")
        producer, sizes = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0}), []
        for _ in range(30):
            for _ in range(1000):
                producer.produce("load", bytes(1000))
            assert producer.flush(30) == 0, "records are not acknowledged"
            time.sleep(1)
            sizes.append(int(run(["du", "-sm", "--apparent-size", str(cluster.data)], ok=False).stdout.split()[0]))
    finally:
        process.end()
    assert max(sizes[20:]) <= max(sizes[:10]) + 6, f"MiB after each second: {sizes}"
