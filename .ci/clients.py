"""Unmodified Kafka clients against `broker dev` and `broker start`; run by clients.sh.

Every check is a sentence. The last line printed says how many passed and how many failed.
"""

import argparse
import array
import collections
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import traceback
import urllib.request

import confluent_kafka
import kafka
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, OffsetSpec
from confluent_kafka.admin import NewTopic as ConfluentTopic
from kafka.admin import NewTopic as PythonTopic

import benchmarks
from groups import group_checks
from strict import FORBIDS_SKIPS
from testbed import BROKER, TALLY, Dev, Failed, Processes, expect, java, run, until
from transactions import transaction_checks

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
EPOCH_MS = 1_700_000_000_000


# ---------------------------------------------------------------- what is sent

def record(codec, n, none=None):
    """Record n for a codec: every sixteenth has no key, every seventeenth of the others no value, every third no header.

    `none` stands in a header without a value; kafka-python has no such.
    """
    key = None if n % 16 == 15 else f"{codec}-{n % 97}".encode()
    value = None if n % 17 == 16 and key else f"{codec}:{n}:".encode() + bytes([n % 251]) * (n % 113)
    headers = [] if n % 3 == 0 else [("trace", str(n).encode()), ("trace", none if n % 2 else b""), ("\u00fc", b"\x00\xff")]
    return key, value, headers, EPOCH_MS + n


def compare(codec, sent, got, none=None):
    """`sent`: partition -> [(offset, n)] as acknowledged; `got`: partition -> [(offset, key, value, headers, time)]."""
    for partition, expected in sent.items():
        seen = got[partition]
        expect(len(seen) == len(expected), codec, "partition", partition, "sent", len(expected), "read", len(seen))
        for (offset, n), (at, key, value, headers, when) in zip(expected, seen):
            wanted = (offset, *record(codec, n, none))
            found = (at, key, value, headers, when)
            expect(found == wanted, codec, "partition", partition, "sent", wanted, "read", found)


# ---------------------------------------------------------------- kcat

def kcat_checks(cluster):
    def lists():
        output = run(["kcat", "-b", cluster.bootstrap, "-L"]).stdout.decode()
        expect(" 3 brokers" in output, output)

    def round_trip():
        lines = "".join(f"k{n}\tvalue {n}\n" for n in range(2000)).encode()
        for index, codec in enumerate(CODECS):
            run(["kcat", "-b", cluster.bootstrap, "-P", "-t", "kcat", "-p", "0", "-K", "\t", "-z", codec, "-H", "a=b",
                 "-X", "acks=all"], stdin=lines)
            first = 2000 * index
            output = run(["kcat", "-b", cluster.bootstrap, "-C", "-t", "kcat", "-p", "0", "-o", str(first), "-c", "2000",
                        "-e", "-q", "-f", "%o\t%k\t%s\t%h\n"], timeout=30).stdout
            wanted = "".join(f"{first + n}\tk{n}\tvalue {n}\ta=b\n" for n in range(2000)).encode()
            expect(output == wanted, codec, output[:200], "...", output[-100:])
        return f"{2000 * len(CODECS)} records"

    def query():
        output = run(["kcat", "-b", cluster.bootstrap, "-Q", "-t", "kcat:0:-1"]).stdout.decode()
        expect(f"offset {2000 * len(CODECS)}" in output, output)

    def idempotent():
        lines = b"".join(b"%d\n" % n for n in range(5000))
        run(["kcat", "-b", cluster.bootstrap, "-P", "-t", "kcat-idempotent", "-p", "0", "-X", "enable.idempotence=true"], stdin=lines)
        output = run(["kcat", "-b", cluster.bootstrap, "-C", "-t", "kcat-idempotent", "-p", "0", "-o", "beginning", "-e", "-q"]).stdout
        expect(output == lines, len(output), "bytes read,", len(lines), "sent")

    TALLY.check(f"{cluster.name}: kcat lists three brokers", lists)
    TALLY.check(f"{cluster.name}: kcat writes to a topic that is created for it and reads the same in every codec", round_trip)
    TALLY.check(f"{cluster.name}: kcat asks for the log end", query)
    TALLY.check(f"{cluster.name}: kcat writes idempotently", idempotent)


# ---------------------------------------------------------------- kafka-python

def kafka_python_checks(cluster, count):
    servers = cluster.bootstrap.split(",")

    def admin():
        client = kafka.KafkaAdminClient(bootstrap_servers=servers)
        client.create_topics([PythonTopic("python", 3, 3), PythonTopic("python-gone", 1, 1)])
        until(5, "both topics are listed", lambda: {"python", "python-gone"} <= set(client.list_topics()))
        described = client.describe_topics(["python"])[0]
        facts = [(len(p["replica_nodes"]), len(p["isr_nodes"])) for p in described["partitions"]]
        expect(facts == [(3, 3)] * 3, described)
        expect(len(client.describe_cluster()["brokers"]) == 3, client.describe_cluster())
        client.delete_topics(["python-gone"])
        until(5, "the deleted topic is gone", lambda: "python-gone" not in client.list_topics())
        client.close()

    def round_trip(codec):
        # Without a codec, records are not compressed.
        compression = None if codec == "none" else codec
        producer = kafka.KafkaProducer(bootstrap_servers=servers, acks="all", compression_type=compression, linger_ms=5)
        futures = []
        for n in range(count):
            key, value, headers, when = record(codec, n, b"-")
            futures.append(producer.send("python", key=key, value=value, headers=headers, partition=n % 3, timestamp_ms=when))
        producer.flush()
        sent = collections.defaultdict(list)
        for n, future in enumerate(futures):
            at = future.get(30)
            sent[at.partition].append((at.offset, n))
        producer.close()
        consumer = kafka.KafkaConsumer(bootstrap_servers=servers, consumer_timeout_ms=5000)
        partitions = [kafka.TopicPartition("python", index) for index in range(3)]
        consumer.assign(partitions)
        for partition in partitions:
            consumer.seek(partition, sent[partition.partition][0][0])
        got, left = collections.defaultdict(list), count
        for message in consumer:
            got[message.partition].append(
                (message.offset, message.key, message.value, list(message.headers), message.timestamp))
            left -= 1
            if left == 0:
                break
        ends = consumer.end_offsets(partitions)
        expect(all(ends[p] == sent[p.partition][-1][0] + 1 for p in partitions), ends)
        found = consumer.offsets_for_times({partitions[0]: EPOCH_MS})[partitions[0]]
        expect(found is not None and found.offset == 0, "offset of the first time:", found)
        consumer.close()
        compare(codec, sent, got, b"-")
        return f"{count} records"

    TALLY.check(f"{cluster.name}: kafka-python creates, lists, describes and deletes topics", admin)
    for codec in CODECS:
        TALLY.check(f"{cluster.name}: kafka-python reads back what it wrote, {codec}", round_trip, codec)


# ---------------------------------------------------------------- confluent-kafka

def confluent_checks(cluster, count):
    settings = {"bootstrap.servers": cluster.bootstrap}

    def admin():
        client = AdminClient(settings)
        for future in client.create_topics([ConfluentTopic("confluent", 3, 3), ConfluentTopic("confluent-gone", 2, 1)]).values():
            future.result(20)
        for future in client.create_partitions([NewPartitions("confluent-gone", 5)]).values():
            future.result(20)
        until(5, "five partitions", lambda: len(client.list_topics("confluent-gone", 5).topics["confluent-gone"].partitions) == 5)
        resource = ConfigResource(ConfigResource.Type.TOPIC, "confluent")
        configs = client.describe_configs([resource])[resource].result(20)
        expect(configs["cleanup.policy"].value == "delete" and len(configs) > 20, len(configs), "configs")
        for future in client.delete_topics(["confluent-gone"]).values():
            future.result(20)
        described = client.describe_cluster().result(20)
        expect(len(described.nodes) == 3 and described.cluster_id, described)
        for refused, code in [
            (ConfluentTopic("bad name", 1, 1), confluent_kafka.KafkaError.TOPIC_EXCEPTION),
            (ConfluentTopic("confluent", 1, 1), confluent_kafka.KafkaError.TOPIC_ALREADY_EXISTS),
            (ConfluentTopic("too-many", 1, 4), confluent_kafka.KafkaError.INVALID_REPLICATION_FACTOR),
            (ConfluentTopic("bad-config", 1, 1, config={"min.insync.replicas": "0"}), confluent_kafka.KafkaError.INVALID_CONFIG),
        ]:
            try:
                client.create_topics([refused])[refused.topic].result(20)
                raise Failed(f"{refused} was created")
            except confluent_kafka.KafkaException as error:
                expect(error.args[0].code() == code, refused, error)

    def round_trip(codec):
        producer = confluent_kafka.Producer({**settings, "acks": "all", "enable.idempotence": True, "linger.ms": 5,
                                             "compression.type": codec, "queue.buffering.max.messages": 200_000})
        sent = collections.defaultdict(list)

        def acknowledged(n):
            def delivered(error, message):
                expect(error is None, error)
                sent[message.partition()].append((message.offset(), n))
            return delivered

        for n in range(count):
            key, value, headers, when = record(codec, n)
            producer.produce("confluent", value, key, partition=n % 3, timestamp=when, headers=headers, on_delivery=acknowledged(n))
            if n % 1000 == 0:
                producer.poll(0)
        expect(producer.flush(60) == 0, "not all was delivered")
        got = consume("confluent", {partition: rows[0][0] for partition, rows in sent.items()}, count)
        compare(codec, sent, got)
        return f"{count} records"

    def consume(topic, starts, count):
        consumer = confluent_kafka.Consumer({**settings, "group.id": "unused", "enable.auto.commit": False,
                                             "isolation.level": "read_committed"})
        consumer.assign([confluent_kafka.TopicPartition(topic, partition, offset) for partition, offset in starts.items()])
        got, left, deadline = collections.defaultdict(list), count, time.monotonic() + 60
        while left and time.monotonic() < deadline:
            for message in consumer.consume(10_000, 0.2):
                expect(message.error() is None, message.error())
                got[message.partition()].append(
                    (message.offset(), message.key(), message.value(), message.headers() or [], message.timestamp()[1]))
                left -= 1
        consumer.close()
        return got

    def offsets():
        client = AdminClient(settings)
        partition = confluent_kafka.TopicPartition("confluent", 0)
        for spec, wanted in [(OffsetSpec.earliest(), 0), (OffsetSpec.for_timestamp(EPOCH_MS + 3), 1)]:
            found = client.list_offsets({partition: spec})[partition].result(20)
            expect(found.offset == wanted, spec, found.offset, "wanted", wanted)
        latest = client.list_offsets({partition: OffsetSpec.latest()})[partition].result(20).offset
        at_most = client.list_offsets({partition: OffsetSpec.max_timestamp()})[partition].result(20)
        last = EPOCH_MS + (count - 1) // 3 * 3
        expect(at_most.timestamp == last, "largest time", at_most.timestamp, "wanted", last)
        low = confluent_kafka.TopicPartition("confluent", 0, 100)
        deleted = client.delete_records([low])[low].result(20)
        expect(deleted.low_watermark == 100, deleted.low_watermark)
        earliest = client.list_offsets({partition: OffsetSpec.earliest()})[partition].result(20).offset
        expect(earliest == 100, "after DeleteRecords the log starts at", earliest)
        return f"log end {latest}"

    TALLY.check(f"{cluster.name}: librdkafka creates, grows, describes, deletes topics and rejects invalid ones", admin)
    for codec in CODECS:
        TALLY.check(f"{cluster.name}: librdkafka reads back what it wrote idempotently, {codec}", round_trip, codec)
    TALLY.check(f"{cluster.name}: librdkafka finds offsets by time and deletes records", offsets)


# ---------------------------------------------------------------- Java

def java_checks(cluster, count):
    servers = ["--bootstrap-server", cluster.bootstrap]

    def topics():
        java("topics", *servers, "--create", "--topic", "java", "--partitions", "2", "--replication-factor", "3",
             "--config", "min.insync.replicas=2")
        expect("java" in java("topics", *servers, "--list").split(), "not listed")
        output = java("topics", *servers, "--describe", "--topic", "java")
        expect("PartitionCount: 2" in output and "ReplicationFactor: 3" in output and "min.insync.replicas=2" in output, output)
        expect(len(re.findall(r"Isr: \d,\d,\d", output)) == 2, output)

    lines = [f"h:{n},i:x\tkey-{n}\tvalue {n} \u00fcml\u00e4ut" for n in range(count)]

    def console(codec):
        first = count * CODECS.index(codec)
        java("console-producer", *servers, "--topic", "console", "--compression-codec", codec,
             "--reader-property", "parse.key=true", "--reader-property", "parse.headers=true",
             "--command-property", "acks=all", stdin=("\n".join(lines) + "\n").encode())
        output = java("console-consumer", *servers, "--topic", "console", "--partition", "0", "--offset", str(first),
                    "--max-messages", str(count), "--timeout-ms", "20000",
                    "--formatter-property", "print.key=true", "--formatter-property", "print.headers=true",
                    "--formatter-property", "print.offset=true")
        wanted = [f"Offset:{first + n}\t{line}" for n, line in enumerate(lines)]
        got = output.splitlines()
        expect(got == wanted, codec, len(got), "lines;", next((pair for pair in zip(got, wanted) if pair[0] != pair[1]), "a short read"))
        return f"{count} records"

    def one_partition():
        java("topics", *servers, "--create", "--topic", "console", "--partitions", "1", "--replication-factor", "3")

    def offsets():
        output = java("get-offsets", *servers, "--topic", "console")
        expect(f"console:0:{count * len(CODECS)}" in output, output)

    def verifiable():
        output = java("verifiable-producer", *servers, "--topic", "java", "--max-messages", "20000", "--acks", "-1")
        expect('"acked":20000' in output and '"sent":20000' in output, output[-300:])

    def quorum():
        output = java("metadata-quorum", *servers, "describe", "--status")
        expect("LeaderId" in output and "CurrentVoters" in output, output)

    def versions():
        output = java("broker-api-versions", *servers)
        expect(output.count("id: ") == 3 and "UNKNOWN" not in output, output[:500])

    TALLY.check(f"{cluster.name}: kafka-topics creates, lists and describes", topics)
    if TALLY.check(f"{cluster.name}: kafka-topics creates the topic of the console tools", one_partition):
        for codec in CODECS:
            TALLY.check(f"{cluster.name}: the console consumer reads what the console producer wrote, {codec}", console, codec)
        TALLY.check(f"{cluster.name}: kafka-get-offsets reports the log end", offsets)
    TALLY.check(f"{cluster.name}: all records of VerifiableProducer are acknowledged", verifiable)
    TALLY.check(f"{cluster.name}: kafka-metadata-quorum describes the quorum", quorum)
    TALLY.check(f"{cluster.name}: kafka-broker-api-versions lists every version", versions)


# ---------------------------------------------------------------- Kafka's own reader of files

def dump_log_checks(cluster):
    """Requires that the cluster is stopped."""

    def files(folders, pattern):
        return [str(path) for folder in folders for path in sorted(folder.glob(pattern)) if path.stat().st_size]

    def clean(output):
        for word in ["isvalid: false", "ismatch", "on-consecutive", "out of order", "Exception", "corrupt"]:
            expect(word not in output, word, "in", output[max(0, output.find(word) - 300):][:900])

    def partitions():
        names = [p for p in files(cluster.broker_dirs(), "*-[0-9]*/*.log") if "__cluster_metadata" not in p]
        output = java("dump-log", "--files", ",".join(names))
        clean(output)
        batches = output.count("isvalid: true")
        expect(batches > 100, batches, "batches in", len(names), "segments")
        return f"{batches} batches in {len(names)} segments"

    def codecs():
        for topic in ["python", "console", "confluent"]:
            names = files(cluster.broker_dirs(), f"{topic}-[0-9]*/*.log")
            found = set(re.findall(r"compresscodec: (\w+)", java("dump-log", "--files", ",".join(names))))
            expect(found == set(CODECS), topic, "holds", sorted(found))

    def records():
        names = [p for p in files(cluster.broker_dirs()[:1], "python-[0-9]*/*.log")]
        output = java("dump-log", "--deep-iteration", "--print-data-log", "--files", ",".join(names))
        clean(output)
        expect(output.count("| offset: ") > 100, output[:300])
        return f"{output.count('| offset: ')} records"

    def indexes():
        names = files(cluster.broker_dirs(), "*-[0-9]*/*.index") + files(cluster.broker_dirs(), "*-[0-9]*/*.timeindex")
        output = java("dump-log", "--index-sanity-check", "--files", ",".join(names))
        clean(output)
        passed = output.count("passed sanity check")
        expect(passed == len(names), passed, "passed of", len(names), output[-500:])
        clean(java("dump-log", "--verify-index-only", "--files", ",".join(names)))
        return f"{len(names)} indexes"

    def snapshots():
        names = files(cluster.broker_dirs(), "*-[0-9]*/*.snapshot")
        output = java("dump-log", "--files", ",".join(names))
        clean(output)
        expect("producerId" in output, output[:300])
        return f"{len(names)} snapshots"

    def metadata():
        names = files(cluster.metadata_dirs(), "__cluster_metadata-0/*.log")
        output = java("dump-log", "--cluster-metadata-decoder", "--files", ",".join(names))
        clean(output)
        for kind in ["FEATURE_LEVEL_RECORD", "REGISTER_BROKER_RECORD", "TOPIC_RECORD", "PARTITION_RECORD", "PRODUCER_IDS_RECORD", "LeaderChange"]:
            expect(kind in output, kind, "is missing")
        # The nodes stopped one after another, so their logs have different lengths. The common part must be identical.
        contents = sorted((pathlib.Path(name).read_bytes() for name in names), key=len)
        expect(all(contents[-1].startswith(one) for one in contents), "the logs differ")
        return f"{len(names)} logs, the longest of {len(contents[-1])} bytes"

    TALLY.check(f"{cluster.name}: kafka-dump-log reads our segments", partitions)
    TALLY.check(f"{cluster.name}: kafka-dump-log finds every codec that clients used", codecs)
    TALLY.check(f"{cluster.name}: kafka-dump-log reads every record", records)
    TALLY.check(f"{cluster.name}: kafka-dump-log finds our indexes right", indexes)
    TALLY.check(f"{cluster.name}: kafka-dump-log reads our producer snapshots", snapshots)
    TALLY.check(f"{cluster.name}: kafka-dump-log decodes our metadata", metadata)


# ---------------------------------------------------------------- killed brokers

class Flood:
    """An idempotent acks=all producer at full speed in a thread, and the offsets of its acknowledged records."""

    PARTITIONS = 4

    def __init__(self, bootstrap, topic):
        self.topic = topic
        self.producer = confluent_kafka.Producer({
            "bootstrap.servers": bootstrap, "acks": "all", "enable.idempotence": True, "linger.ms": 5,
            "delivery.timeout.ms": 120_000, "queue.buffering.max.messages": 50_000, "reconnect.backoff.max.ms": 500,
        })
        self.acked = [array.array("q") for _ in range(self.PARTITIONS)]  # index: sequence; value: offset, -1 unknown
        self.failures = collections.Counter()
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.pour)
        self.thread.start()

    def pour(self):
        padding = b"." * 84
        while not self.stopping.is_set():
            for partition, acked in enumerate(self.acked):
                n = len(acked)
                acked.append(-1)
                while True:
                    try:
                        self.producer.produce(self.topic, b"%016d" % n + padding, partition=partition, on_delivery=self.delivered)
                        break
                    except BufferError:
                        self.producer.poll(0.05)
            self.producer.poll(0)

    def delivered(self, error, message):
        if error is not None:
            self.failures[str(error)] += 1
        else:
            self.acked[message.partition()][int(message.value()[:16])] = message.offset()

    def count(self):
        return sum(len(acked) for acked in self.acked)

    def end(self):
        self.stopping.set()
        self.thread.join()
        left = self.producer.flush(120)
        expect(left == 0, left, "records have no result")


def judge(flood, bootstrap):
    """Checks that no acknowledged record is lost, duplicated, out of order, or at a different offset."""
    for partition, acked in enumerate(flood.acked):
        consumer = confluent_kafka.Consumer({"bootstrap.servers": bootstrap, "group.id": "unused", "enable.auto.commit": False})
        low, high = consumer.get_watermark_offsets(confluent_kafka.TopicPartition(flood.topic, partition), 20)
        consumer.assign([confluent_kafka.TopicPartition(flood.topic, partition, 0)])
        expect(low == 0, "log start", low)
        position, last, seen, deadline = 0, -1, 0, time.monotonic() + 120
        while position < high and time.monotonic() < deadline:
            for message in consumer.consume(10_000, 0.5):
                expect(message.error() is None, message.error())
                n, offset = int(message.value()[:16]), message.offset()
                where = f"partition {partition} offset {offset} record {n}"
                expect(n > last, where, "comes after record", last, ": duplicated or out of order")
                expect(acked[n] in (-1, offset), where, "was acknowledged at", acked[n])
                lost = sum(1 for skipped in range(last + 1, n) if acked[skipped] >= 0)
                expect(lost == 0, where, lost, "acknowledged records before it are lost")
                last, position, seen = n, offset + 1, seen + 1
        consumer.close()
        expect(position >= high, "partition", partition, "read to", position, "of", high)
        lost = sum(1 for n in range(last + 1, len(acked)) if acked[n] >= 0)
        expect(lost == 0, "partition", partition, lost, "acknowledged records are lost at the end")
    return f"{flood.count()} records"


def kill_checks(folder, kills):
    cluster = Processes(folder, ["broker.session.timeout.ms=3000", "replica.lag.time.max.ms=10000"])
    try:
        if not TALLY.check("kill: three processes start", cluster.start):
            return
        client = AdminClient({"bootstrap.servers": cluster.bootstrap})
        client.create_topics([ConfluentTopic("flood", Flood.PARTITIONS, 3)])["flood"].result(20)
        cluster.await_isr(["flood"])
        flood = Flood(cluster.bootstrap, "flood")

        def kill(id):
            before = flood.count()
            cluster.processes[id].end(signal.SIGKILL)
            time.sleep(1)
            cluster.restart(id)
            cluster.await_isr(["flood"])
            return f"{flood.count() - before} records meanwhile"

        try:
            time.sleep(2)
            for index in range(kills):
                id = index % 3 + 1
                if not TALLY.check(f"kill {index + 1}: broker {id} is killed and comes back into every ISR", kill, id):
                    break
            time.sleep(1)
        finally:
            TALLY.check("kill: every record has a result", flood.end)
        expect_none = lambda: expect(not flood.failures, dict(flood.failures))
        TALLY.check("kill: no record of the producer was rejected", expect_none)
        TALLY.check("kill: no acknowledged record is lost, duplicated or out of order", judge, flood, cluster.bootstrap)

        def all_at_once():
            cluster.kill()
            for process in cluster.processes.values():
                process.end(signal.SIGKILL)
            lives = {id: cluster.lives(id) for id in (1, 2, 3)}
            for id in (1, 2, 3):
                cluster.launch(id)
            for id in (1, 2, 3):
                cluster.processes[id].wait_for("is ready after", times=lives[id] + 1)
            cluster.await_isr(["flood"])
            return judge(flood, cluster.bootstrap)

        TALLY.check("kill: the whole cluster is killed at once and loses nothing", all_at_once)
        TALLY.check("kill: after SIGTERM, every process exits with 0", cluster.stop)
    finally:
        cluster.kill()


# ---------------------------------------------------------------- a full disk

class SmallDisk:
    """A tmpfs at `at`, which is visible only to processes that run `inside` its namespace."""

    def __init__(self, at, mebibytes):
        self.at, self.holder, self.inside = at, None, []
        at.mkdir()
        for unshare, nsenter in ((["-m"], ["-m"]), (["-U", "-r", "-m"], ["-U", "-m", "--preserve-credentials"])):
            script = f"mount -t tmpfs -o size={mebibytes}m tmpfs '{at}' && echo mounted && exec sleep infinity"
            holder = subprocess.Popen(["unshare", *unshare, "sh", "-c", script], stdout=subprocess.PIPE,
                                      stderr=subprocess.DEVNULL)
            if holder.stdout.readline().strip() == b"mounted":
                self.holder, self.inside = holder, ["nsenter", "-t", str(holder.pid), *nsenter]
                return
            holder.wait()

    def grow(self, mebibytes):
        run([*self.inside, "mount", "-o", f"remount,size={mebibytes}m", str(self.at)])

    def end(self):
        if self.holder is not None:
            self.holder.kill()
            self.holder.wait()


def full_disk_checks(folder):
    """The only disk of broker 3 fills up while a producer runs at full speed."""
    disk = SmallDisk(folder / "3", 48)
    if disk.holder is None:
        TALLY.skip("full disk: a log directory that fills up", "no tmpfs may be mounted here")
        return
    cluster = Processes(folder, ["broker.session.timeout.ms=3000", "replica.lag.time.max.ms=10000"],
                        inside={3: disk.inside})
    try:
        if not TALLY.check("full disk: three processes start", cluster.start):
            return
        client = AdminClient({"bootstrap.servers": cluster.bootstrap})
        client.create_topics([ConfluentTopic("flood", Flood.PARTITIONS, 3)])["flood"].result(20)
        cluster.await_isr(["flood"])
        flood = Flood(cluster.bootstrap, "flood")

        def fills():
            victim = cluster.processes[3]
            code = victim.process.wait(120)
            expect(code == 1, "exits", code, victim.last_error())
            output = victim.last_error()
            expect("No space left" in output or "ENOSPC" in output or "os error 28" in output, "does not say why:", output)
            return output.strip().splitlines()[-1][:160]

        def serve_on():
            until(30, "the others lead everything", lambda: cluster.leaders("flood") <= {1, 2} or cluster.leaders("flood"))
            acked = lambda: sum(1 for one in flood.acked for offset in one[-2_000_000:] if offset >= 0)
            before = acked()
            until(30, "records are acknowledged without it", lambda: acked() > before + 1000 or acked() - before)

        try:
            TALLY.check("full disk: the log directory goes offline, and the broker reports the reason and exits with 1", fills)
            TALLY.check("full disk: the other brokers keep working", serve_on)
        finally:
            TALLY.check("full disk: every record has a result", flood.end)

        def space_again():
            disk.grow(2048)
            cluster.restart(3)
            cluster.await_isr(["flood"], 120)
            expect(not flood.failures, dict(flood.failures))
            return judge(flood, cluster.bootstrap)

        TALLY.check("full disk: after a restart with free space, every replica has all records", space_again)
        TALLY.check("full disk: after SIGTERM, every process exits with 0", cluster.stop)
    finally:
        cluster.kill()
        disk.end()


# ---------------------------------------------------------------- metrics

def metrics_checks(cluster):
    def scraped():
        sums = collections.Counter()
        for port in cluster.metrics_ports:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=10) as reply:
                text = reply.read().decode()
            expect(text.endswith("# EOF\n"), text[-100:])
            for line in text.splitlines():
                if not line.startswith("#"):
                    name, value = line.rsplit(" ", 1)
                    sums[name.partition("{")[0]] += int(value)
        expect(sums["kafka_controller_kafkacontroller_activecontrollercount"] == 1, sums)
        expect(sums["kafka_server_replicamanager_underreplicatedpartitions"] == 0, sums)
        expect(sums["kafka_server_replicamanager_partitionswithlatetransactionscount"] == 0, sums)
        expect(sums["kafka_server_replicamanager_produceridcount"] > 0, sums)
        leaders = sums["kafka_server_replicamanager_leadercount"]
        expect(leaders > 0 and sums["kafka_server_replicamanager_partitioncount"] == 3 * leaders, sums)
        return sums

    def counts():
        before = scraped()["kafka_server_brokertopicmetrics_messagesin_total"]
        run(["kcat", "-b", cluster.bootstrap, "-P", "-t", "kcat", "-p", "0"], stdin=b"x\n" * 1000)
        after = scraped()["kafka_server_brokertopicmetrics_messagesin_total"]
        expect(after - before == 1000, after, "records after", before)
        return f"{after} records in all"

    TALLY.check(f"{cluster.name}: the metrics endpoints count records, leaders and the active controller", counts)


# ---------------------------------------------------------------- invalid input

def bad_input_checks(folder):
    cluster = Processes(folder)

    def refused(args, *words, code=1):
        done = run([BROKER, *args], ok=False, timeout=20)
        output = done.stderr.decode()
        expect(done.returncode == code, "exit", done.returncode, output)
        expect(all(word in output for word in words), "wanted", words, "in", output)
        expect("panicked" not in output, output)

    def start(*overrides):
        flags = [flag for override in overrides for flag in ("--override", override)]
        return ["start", "-c", str(cluster.properties(1)), "--log", "off", *flags]

    def wrong_values():
        refused(start("num.partitions=0"), "num.partitions", "`0`", "1 or more")
        refused(start("process.roles=king"), "process.roles", "`king`", "broker, controller")
        refused(start("nonsense"), "nonsense", "KEY=VALUE")
        refused(["start", "-c", "/no/such/file"], "/no/such/file")

    def unformatted():
        empty = folder / "empty"
        refused(start(f"log.dirs={empty}"), str(empty), "not formatted", "broker format")
        expect(not empty.exists(), "the directory was made")

    def formatted_twice():
        args = ["format", "-t", cluster.cluster_id, "-c", str(cluster.properties(1))]
        refused(args, "already formatted", "--ignore-formatted")
        run([BROKER, *args, "--ignore-formatted"])

    def other_node():
        refused(start("node.id=2"), "formatted for node 1", "node.id is 2")

    def damaged():
        meta = cluster.dir(1) / "meta.properties"
        kept = meta.read_bytes()
        meta.write_bytes(b"\x00\xff version=what")
        refused(start(), "meta.properties")
        expect(meta.read_bytes() == b"\x00\xff version=what", "changed")
        meta.write_bytes(kept)

    def in_use():
        cluster.start()
        refused(start(), "in use by another process")
        refused(["dev", "--port", str(cluster.ports[0])], str(cluster.ports[0]), "--port")
        cluster.stop()
        with socket.socket() as taken:
            taken.bind(("127.0.0.1", cluster.ports[0]))
            taken.listen()
            refused(start(), "cannot listen", str(cluster.ports[0]))

    TALLY.check("bad input: invalid values are rejected, with the key and the allowed values", wrong_values)
    TALLY.check("bad input: an unformatted directory is rejected and not changed", unformatted)
    TALLY.check("bad input: a directory cannot be formatted twice", formatted_twice)
    TALLY.check("bad input: the directory of another node is rejected", other_node)
    TALLY.check("bad input: a damaged meta.properties is rejected", damaged)
    try:
        TALLY.check("bad input: a directory or port that is in use is rejected", in_use)
    finally:
        cluster.kill()


# ---------------------------------------------------------------- all

def cluster_checks(cluster, args):
    try:
        if not TALLY.check(f"{cluster.name}: the cluster starts", cluster.start):
            return
        kcat_checks(cluster)
        kafka_python_checks(cluster, args.records // len(CODECS))
        confluent_checks(cluster, args.records)
        java_checks(cluster, args.records // len(CODECS))
        if isinstance(cluster, Processes):
            metrics_checks(cluster)
        print(f"     {cluster.name}: memory after load {cluster.rss()}")
        if TALLY.check(f"{cluster.name}: SIGTERM is a controlled shutdown, exit 0", cluster.stop):
            dump_log_checks(cluster)
    finally:
        cluster.kill()


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--kills", type=int, default=3)
    parser.add_argument("--records", type=int, default=100_000)
    parser.add_argument("--only", default="bad-input,dev,processes,groups,transactions,kill,full-disk")
    parser.add_argument("--keep", action="store_true", help="leave the folder with data and logs")
    args = parser.parse_args()
    # A shell lets its background jobs ignore Ctrl+C, and their children with them. Our consumers need it.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    root = pathlib.Path(tempfile.mkdtemp(prefix="clients-"))
    for part in filter(None, args.only.split(",")):
        folder = root / part
        folder.mkdir()
        before = TALLY.failed
        try:
            if part == "dev":
                cluster_checks(Dev(folder), args)
            elif part == "processes":
                cluster_checks(Processes(folder, ["log.index.interval.bytes=512"]), args)
            elif part == "groups":
                group_checks(folder)
            elif part == "transactions":
                transaction_checks(folder)
            elif part == "kill":
                kill_checks(folder, args.kills)
            elif part == "full-disk":
                full_disk_checks(folder)
            elif part in benchmarks.NAMES:
                benchmarks.run(part, folder)
            elif part == "bad-input":
                bad_input_checks(folder)
            else:
                parser.error(f"--only {part}: expected one of {parser.get_default('only')},{','.join(benchmarks.NAMES)}")
        except Exception as error:
            TALLY.failed += 1
            TALLY.failures.append(f"FAIL the rest of {part} ({type(error).__name__}: {error})")
            traceback.print_exc()
        if TALLY.failed == before and not args.keep:
            shutil.rmtree(folder, ignore_errors=True)
    if TALLY.failed == 0 and not args.keep:
        shutil.rmtree(root, ignore_errors=True)
    else:
        print(f"data and logs are in {root}")
    if TALLY.skipped:
        print(f"{TALLY.skipped} skipped")
        if FORBIDS_SKIPS:
            TALLY.failed += TALLY.skipped
            TALLY.failures.append("FAIL a check was skipped, although every check can run on Linux on x86-64")
    for failure in TALLY.failures:
        print(failure)
    print(f"{TALLY.passed} passed, {TALLY.failed} failed")
    sys.exit(1 if TALLY.failed else 0)


main()
