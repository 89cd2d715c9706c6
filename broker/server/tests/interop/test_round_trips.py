"""kcat, kafka-python, librdkafka and Kafka's tools read back what they wrote, and kafka-dump-log reads our files."""

import collections
import pathlib
import re
import time
import urllib.request

import confluent_kafka
import kafka
import pytest
from confluent_kafka import KafkaError
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, OffsetSpec
from confluent_kafka.admin import NewTopic as ConfluentTopic
from kafka.admin import NewTopic as PythonTopic
from testbed import Dev, Processes, java, run, running, until

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
EPOCH_MS = 1_700_000_000_000
# For each codec, librdkafka writes RECORDS, and the slower clients write FEWER_RECORDS.
RECORDS = 100_000
FEWER_RECORDS = RECORDS // len(CODECS)


@pytest.fixture(scope="class")
def cluster(request, tmp_path_factory):
    with running(request.cls.create_cluster(tmp_path_factory.mktemp(request.cls.__name__))) as cluster:
        yield cluster


def record(codec, n, none=None):
    """Record n for a codec. Every 16th record has no key, every 17th of the others no value, and every third no header.

    `none` replaces the value of a null header, which kafka-python cannot send.
    """
    key = None if n % 16 == 15 else f"{codec}-{n % 97}".encode()
    value = None if n % 17 == 16 and key else f"{codec}:{n}:".encode() + bytes([n % 251]) * (n % 113)
    headers = (
        [] if n % 3 == 0 else [("trace", str(n).encode()), ("trace", none if n % 2 else b""), ("\u00fc", b"\x00\xff")]
    )
    return key, value, headers, EPOCH_MS + n


def compare(codec, sent, got, none=None):
    """`sent`: partition -> [(offset, n)] as acknowledged; `got`: partition -> [(offset, key, value, headers, time)]."""
    for partition, expected in sent.items():
        seen = got[partition]
        assert len(seen) == len(expected), f"{codec} partition {partition} sent {len(expected)} read {len(seen)}"
        for (offset, n), (at, key, value, headers, when) in zip(expected, seen):
            wanted = (offset, *record(codec, n, none))
            found = (at, key, value, headers, when)
            assert found == wanted, f"{codec} partition {partition} sent {wanted} read {found}"


def consume(cluster, topic, starts, count):
    settings = {"bootstrap.servers": cluster.bootstrap}
    consumer = confluent_kafka.Consumer(
        {**settings, "group.id": "unused", "enable.auto.commit": False, "isolation.level": "read_committed"}
    )
    consumer.assign([confluent_kafka.TopicPartition(topic, partition, offset) for partition, offset in starts.items()])
    got, left, deadline = collections.defaultdict(list), count, time.monotonic() + 60
    while left and time.monotonic() < deadline:
        for message in consumer.consume(10_000, 0.2):
            assert message.error() is None, message.error()
            got[message.partition()].append(
                (message.offset(), message.key(), message.value(), message.headers() or [], message.timestamp()[1])
            )
            left -= 1
    consumer.close()
    return got


class ClientTests:
    def test_kcat_lists_three_brokers(self, cluster):
        output = run(["kcat", "-b", cluster.bootstrap, "-L"]).stdout.decode()
        assert " 3 brokers" in output, output

    def test_kcat_writes_to_a_topic_that_is_created_for_it_and_reads_the_same_in_every_codec(self, cluster):
        lines = "".join(f"k{n}\tvalue {n}\n" for n in range(2000)).encode()
        for index, codec in enumerate(CODECS):
            run(
                [
                    "kcat",
                    "-b",
                    cluster.bootstrap,
                    "-P",
                    "-t",
                    "kcat",
                    "-p",
                    "0",
                    "-K",
                    "\t",
                    "-z",
                    codec,
                    "-H",
                    "a=b",
                    "-X",
                    "acks=all",
                ],
                stdin=lines,
            )
            first = 2000 * index
            output = run(
                [
                    "kcat",
                    "-b",
                    cluster.bootstrap,
                    "-C",
                    "-t",
                    "kcat",
                    "-p",
                    "0",
                    "-o",
                    str(first),
                    "-c",
                    "2000",
                    "-e",
                    "-q",
                    "-f",
                    "%o\t%k\t%s\t%h\n",
                ],
                timeout=30,
            ).stdout
            wanted = "".join(f"{first + n}\tk{n}\tvalue {n}\ta=b\n" for n in range(2000)).encode()
            assert output == wanted, f"{codec} {output[:200]} ... {output[-100:]}"

    def test_kcat_asks_for_the_log_end(self, cluster):
        output = run(["kcat", "-b", cluster.bootstrap, "-Q", "-t", "kcat:0:-1"]).stdout.decode()
        assert f"offset {2000 * len(CODECS)}" in output, output

    def test_kcat_writes_idempotently(self, cluster):
        lines = b"".join(b"%d\n" % n for n in range(5000))
        run(
            [
                "kcat",
                "-b",
                cluster.bootstrap,
                "-P",
                "-t",
                "kcat-idempotent",
                "-p",
                "0",
                "-X",
                "enable.idempotence=true",
            ],
            stdin=lines,
        )
        output = run(
            ["kcat", "-b", cluster.bootstrap, "-C", "-t", "kcat-idempotent", "-p", "0", "-o", "beginning", "-e", "-q"]
        ).stdout
        assert output == lines, f"{len(output)} bytes read, {len(lines)} sent"

    def test_kafka_python_creates_lists_describes_and_deletes_topics(self, cluster):
        servers = cluster.bootstrap.split(",")
        client = kafka.KafkaAdminClient(bootstrap_servers=servers)
        client.create_topics([PythonTopic("python", 3, 3), PythonTopic("python-gone", 1, 1)])
        until(5, "both topics are listed", lambda: {"python", "python-gone"} <= set(client.list_topics()))
        described = client.describe_topics(["python"])[0]
        facts = [(len(p["replica_nodes"]), len(p["isr_nodes"])) for p in described["partitions"]]
        assert facts == [(3, 3)] * 3, described
        assert len(client.describe_cluster()["brokers"]) == 3, client.describe_cluster()
        client.delete_topics(["python-gone"])
        until(5, "the deleted topic is gone", lambda: "python-gone" not in client.list_topics())
        client.close()

    @pytest.mark.parametrize("codec", CODECS)
    def test_kafka_python_reads_back_what_it_wrote(self, cluster, codec):
        servers = cluster.bootstrap.split(",")
        count = FEWER_RECORDS
        # Without a codec, records are not compressed.
        compression = None if codec == "none" else codec
        producer = kafka.KafkaProducer(bootstrap_servers=servers, acks="all", compression_type=compression, linger_ms=5)
        futures = []
        for n in range(count):
            key, value, headers, when = record(codec, n, b"-")
            futures.append(
                producer.send("python", key=key, value=value, headers=headers, partition=n % 3, timestamp_ms=when)
            )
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
                (message.offset, message.key, message.value, list(message.headers), message.timestamp)
            )
            left -= 1
            if left == 0:
                break
        ends = consumer.end_offsets(partitions)
        assert all(ends[p] == sent[p.partition][-1][0] + 1 for p in partitions), ends
        found = consumer.offsets_for_times({partitions[0]: EPOCH_MS})[partitions[0]]
        assert found is not None and found.offset == 0, f"offset of the first time: {found}"
        consumer.close()
        compare(codec, sent, got, b"-")

    def test_librdkafka_creates_grows_describes_and_deletes_topics_and_rejects_invalid_ones(self, cluster):
        client = AdminClient({"bootstrap.servers": cluster.bootstrap})
        for future in client.create_topics(
            [ConfluentTopic("confluent", 3, 3), ConfluentTopic("confluent-gone", 2, 1)]
        ).values():
            future.result(20)
        for future in client.create_partitions([NewPartitions("confluent-gone", 5)]).values():
            future.result(20)
        until(
            5,
            "five partitions",
            lambda: len(client.list_topics("confluent-gone", 5).topics["confluent-gone"].partitions) == 5,
        )
        resource = ConfigResource(ConfigResource.Type.TOPIC, "confluent")
        configs = client.describe_configs([resource])[resource].result(20)
        assert configs["cleanup.policy"].value == "delete" and len(configs) > 20, f"{len(configs)} configs"
        for future in client.delete_topics(["confluent-gone"]).values():
            future.result(20)
        described = client.describe_cluster().result(20)
        assert len(described.nodes) == 3 and described.cluster_id, described
        for refused, code in [
            (ConfluentTopic("bad name", 1, 1), KafkaError.TOPIC_EXCEPTION),
            (ConfluentTopic("confluent", 1, 1), KafkaError.TOPIC_ALREADY_EXISTS),
            (ConfluentTopic("too-many", 1, 4), KafkaError.INVALID_REPLICATION_FACTOR),
            (ConfluentTopic("bad-config", 1, 1, config={"min.insync.replicas": "0"}), KafkaError.INVALID_CONFIG),
        ]:
            with pytest.raises(confluent_kafka.KafkaException) as error:
                client.create_topics([refused])[refused.topic].result(20)
            assert error.value.args[0].code() == code, refused

    @pytest.mark.parametrize("codec", CODECS)
    def test_librdkafka_reads_back_what_it_wrote_idempotently(self, cluster, codec):
        settings = {"bootstrap.servers": cluster.bootstrap}
        count = RECORDS
        producer = confluent_kafka.Producer(
            {
                **settings,
                "acks": "all",
                "enable.idempotence": True,
                "linger.ms": 5,
                "compression.type": codec,
                "queue.buffering.max.messages": 200_000,
            }
        )
        sent = collections.defaultdict(list)

        def acknowledged(n):
            def delivered(error, message):
                assert error is None, error
                sent[message.partition()].append((message.offset(), n))

            return delivered

        for n in range(count):
            key, value, headers, when = record(codec, n)
            producer.produce(
                "confluent", value, key, partition=n % 3, timestamp=when, headers=headers, on_delivery=acknowledged(n)
            )
            if n % 1000 == 0:
                producer.poll(0)
        assert producer.flush(60) == 0, "not all was delivered"
        got = consume(cluster, "confluent", {partition: rows[0][0] for partition, rows in sent.items()}, count)
        compare(codec, sent, got)

    def test_librdkafka_finds_offsets_by_time_and_deletes_records(self, cluster):
        client = AdminClient({"bootstrap.servers": cluster.bootstrap})
        partition = confluent_kafka.TopicPartition("confluent", 0)
        for spec, wanted in [(OffsetSpec.earliest(), 0), (OffsetSpec.for_timestamp(EPOCH_MS + 3), 1)]:
            found = client.list_offsets({partition: spec})[partition].result(20)
            assert found.offset == wanted, f"{spec} {found.offset} wanted {wanted}"
        latest = client.list_offsets({partition: OffsetSpec.latest()})[partition].result(20).offset
        assert latest >= len(CODECS) * len(range(0, RECORDS, 3))
        at_most = client.list_offsets({partition: OffsetSpec.max_timestamp()})[partition].result(20)
        last = EPOCH_MS + (RECORDS - 1) // 3 * 3
        assert at_most.timestamp == last, f"largest time {at_most.timestamp} wanted {last}"
        low = confluent_kafka.TopicPartition("confluent", 0, 100)
        deleted = client.delete_records([low])[low].result(20)
        assert deleted.low_watermark == 100, deleted.low_watermark
        earliest = client.list_offsets({partition: OffsetSpec.earliest()})[partition].result(20).offset
        assert earliest == 100, f"after DeleteRecords the log starts at {earliest}"

    def test_kafka_topics_creates_lists_and_describes(self, cluster):
        servers = ["--bootstrap-server", cluster.bootstrap]
        java(
            "topics",
            *servers,
            "--create",
            "--topic",
            "java",
            "--partitions",
            "2",
            "--replication-factor",
            "3",
            "--config",
            "min.insync.replicas=2",
        )
        assert "java" in java("topics", *servers, "--list").split(), "not listed"
        output = java("topics", *servers, "--describe", "--topic", "java")
        assert (
            "PartitionCount: 2" in output and "ReplicationFactor: 3" in output and "min.insync.replicas=2" in output
        ), output
        assert len(re.findall(r"Isr: \d,\d,\d", output)) == 2, output

    def test_kafka_topics_creates_the_topic_of_the_console_tools(self, cluster):
        servers = ["--bootstrap-server", cluster.bootstrap]
        java("topics", *servers, "--create", "--topic", "console", "--partitions", "1", "--replication-factor", "3")

    @pytest.mark.parametrize("codec", CODECS)
    def test_the_console_consumer_reads_what_the_console_producer_wrote(self, cluster, codec):
        servers = ["--bootstrap-server", cluster.bootstrap]
        count = FEWER_RECORDS
        lines = [f"h:{n},i:x\tkey-{n}\tvalue {n} \u00fcml\u00e4ut" for n in range(count)]
        first = count * CODECS.index(codec)
        java(
            "console-producer",
            *servers,
            "--topic",
            "console",
            "--compression-codec",
            codec,
            "--reader-property",
            "parse.key=true",
            "--reader-property",
            "parse.headers=true",
            "--command-property",
            "acks=all",
            stdin=("\n".join(lines) + "\n").encode(),
        )
        output = java(
            "console-consumer",
            *servers,
            "--topic",
            "console",
            "--partition",
            "0",
            "--offset",
            str(first),
            "--max-messages",
            str(count),
            "--timeout-ms",
            "20000",
            "--formatter-property",
            "print.key=true",
            "--formatter-property",
            "print.headers=true",
            "--formatter-property",
            "print.offset=true",
        )
        wanted = [f"Offset:{first + n}\t{line}" for n, line in enumerate(lines)]
        got = output.splitlines()
        for line, wanted_line in zip(got, wanted, strict=True):
            assert line == wanted_line

    def test_kafka_get_offsets_reports_the_log_end(self, cluster):
        servers = ["--bootstrap-server", cluster.bootstrap]
        output = java("get-offsets", *servers, "--topic", "console")
        assert f"console:0:{FEWER_RECORDS * len(CODECS)}" in output, output

    def test_all_records_of_the_verifiable_producer_are_acknowledged(self, cluster):
        servers = ["--bootstrap-server", cluster.bootstrap]
        output = java("verifiable-producer", *servers, "--topic", "java", "--max-messages", "20000", "--acks", "-1")
        assert '"acked":20000' in output and '"sent":20000' in output, output[-300:]

    def test_kafka_metadata_quorum_describes_the_quorum(self, cluster):
        servers = ["--bootstrap-server", cluster.bootstrap]
        output = java("metadata-quorum", *servers, "describe", "--status")
        assert "LeaderId" in output and "CurrentVoters" in output, output

    def test_kafka_broker_api_versions_lists_every_version(self, cluster):
        servers = ["--bootstrap-server", cluster.bootstrap]
        output = java("broker-api-versions", *servers)
        assert output.count("id: ") == 3 and "UNKNOWN" not in output, output[:500]


def checked_metrics(cluster):
    """Returns the sum of each metric over all nodes, after checking the gauges."""
    sums = collections.Counter()
    for port in cluster.metrics_ports:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=10) as reply:
            text = reply.read().decode()
        assert text.endswith("# EOF\n"), text[-100:]
        for line in text.splitlines():
            if not line.startswith("#"):
                name, value = line.rsplit(" ", 1)
                sums[name.partition("{")[0]] += int(value)
    assert sums["kafka_controller_kafkacontroller_activecontrollercount"] == 1, sums
    assert sums["kafka_server_replicamanager_underreplicatedpartitions"] == 0, sums
    assert sums["kafka_server_replicamanager_partitionswithlatetransactionscount"] == 0, sums
    assert sums["kafka_server_replicamanager_produceridcount"] > 0, sums
    leaders = sums["kafka_server_replicamanager_leadercount"]
    assert leaders > 0 and sums["kafka_server_replicamanager_partitioncount"] == 3 * leaders, sums
    return sums


class MetricsTests:
    def test_the_metrics_endpoints_count_records_leaders_and_the_active_controller(self, cluster):
        before = checked_metrics(cluster)["kafka_server_brokertopicmetrics_messagesin_total"]
        run(["kcat", "-b", cluster.bootstrap, "-P", "-t", "kcat", "-p", "0"], stdin=b"x\n" * 1000)
        after = checked_metrics(cluster)["kafka_server_brokertopicmetrics_messagesin_total"]
        assert after - before == 1000, f"{after} records after {before}"


def files(folders, pattern):
    return [str(path) for folder in folders for path in sorted(folder.glob(pattern)) if path.stat().st_size]


def assert_clean(output):
    for word in ["isvalid: false", "ismatch", "on-consecutive", "out of order", "Exception", "corrupt"]:
        assert word not in output, f"{word} in {output[max(0, output.find(word) - 300) :][:900]}"


class StoppedClusterTests:
    def test_sigterm_is_a_controlled_shutdown(self, cluster):
        cluster.stop()

    def test_kafka_dump_log_reads_our_segments(self, cluster):
        names = [p for p in files(cluster.broker_dirs(), "*-[0-9]*/*.log") if "__cluster_metadata" not in p]
        output = java("dump-log", "--files", ",".join(names))
        assert_clean(output)
        batches = output.count("isvalid: true")
        assert batches > 100, f"{batches} batches in {len(names)} segments"

    def test_kafka_dump_log_finds_every_codec_that_clients_used(self, cluster):
        for topic in ["python", "console", "confluent"]:
            names = files(cluster.broker_dirs(), f"{topic}-[0-9]*/*.log")
            found = set(re.findall(r"compresscodec: (\w+)", java("dump-log", "--files", ",".join(names))))
            assert found == set(CODECS), f"{topic} holds {sorted(found)}"

    def test_kafka_dump_log_reads_every_record(self, cluster):
        names = files(cluster.broker_dirs()[:1], "python-[0-9]*/*.log")
        output = java("dump-log", "--deep-iteration", "--print-data-log", "--files", ",".join(names))
        assert_clean(output)
        assert output.count("| offset: ") > 100, output[:300]

    def test_kafka_dump_log_accepts_our_indexes(self, cluster):
        names = files(cluster.broker_dirs(), "*-[0-9]*/*.index") + files(cluster.broker_dirs(), "*-[0-9]*/*.timeindex")
        output = java("dump-log", "--index-sanity-check", "--files", ",".join(names))
        assert_clean(output)
        passed = output.count("passed sanity check")
        assert passed == len(names), f"{passed} passed of {len(names)} {output[-500:]}"
        assert_clean(java("dump-log", "--verify-index-only", "--files", ",".join(names)))

    def test_kafka_dump_log_reads_our_producer_snapshots(self, cluster):
        names = files(cluster.broker_dirs(), "*-[0-9]*/*.snapshot")
        output = java("dump-log", "--files", ",".join(names))
        assert_clean(output)
        assert "producerId" in output, output[:300]

    def test_kafka_dump_log_decodes_our_metadata(self, cluster):
        names = files(cluster.metadata_dirs(), "__cluster_metadata-0/*.log")
        output = java("dump-log", "--cluster-metadata-decoder", "--files", ",".join(names))
        assert_clean(output)
        for kind in [
            "FEATURE_LEVEL_RECORD",
            "REGISTER_BROKER_RECORD",
            "TOPIC_RECORD",
            "PARTITION_RECORD",
            "PRODUCER_IDS_RECORD",
            "LeaderChange",
        ]:
            assert kind in output, f"{kind} is missing"
        # The nodes stopped one after another, so their logs have different lengths. The common part must be identical.
        contents = sorted((pathlib.Path(name).read_bytes() for name in names), key=len)
        assert all(contents[-1].startswith(log) for log in contents), "the logs differ"


# pytest runs the tests of the last base class first.
@pytest.mark.part("dev")
class TestDev(StoppedClusterTests, ClientTests):
    create_cluster = Dev


@pytest.mark.part("processes")
class TestProcesses(StoppedClusterTests, MetricsTests, ClientTests):
    @staticmethod
    def create_cluster(folder):
        return Processes(folder, ["log.index.interval.bytes=512"])
