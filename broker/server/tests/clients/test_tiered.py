"""Tiered storage with unmodified clients: on MinIO, and on the folder of `broker dev --tiered`."""

import contextlib
import os
import re
import signal
import urllib.request
from pathlib import Path

import confluent_kafka
import kafka
import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from object_store import TIERED, Minio
from testbed import BROKER, JAVA, Dev, Process, Processes, java, run, until

RECORDS, FIRST_TIME = 20_000, 1_700_000_000_000


def value(number):
    return b"%010d" % number * 100


def create(cluster, topic, config):
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.create_topics([NewTopic(topic, 1, 3, config=config)])[topic].result(60)


def write(cluster, topic, count):
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    for number in range(count):
        producer.produce(topic, value(number), partition=0, timestamp=FIRST_TIME + number)
    assert producer.flush(120) == 0, "records are left in the producer"


def await_offload(cluster, topic, end):
    def is_done():
        bases = [sorted(int(file.stem) for file in one.glob(f"{topic}-0/*.log")) for one in cluster.broker_dirs()]
        return bases == [[end]] * 3 or bases
    until(120, "all segments leave the disks", is_done)


def poll(cluster, topic):
    """Yields the records and errors of a partition, from its beginning. It fetches little ahead."""
    config = {"bootstrap.servers": cluster.bootstrap, "group.id": "unused", "enable.auto.commit": False, "log_level": 0,
              "auto.offset.reset": "error", "queued.max.messages.kbytes": 1000, "fetch.queue.backoff.ms": 10}
    with contextlib.closing(confluent_kafka.Consumer(config)) as consumer:
        consumer.assign([confluent_kafka.TopicPartition(topic, 0, confluent_kafka.OFFSET_BEGINNING)])
        while (one := consumer.poll(120)) is not None:
            yield one
    pytest.fail("nothing has arrived for two minutes")


def read(cluster, topic, count, faults=()):
    """`faults` maps offsets to functions."""
    records = (one for one in poll(cluster, topic) if not one.error())
    for number, one in zip(range(count), records, strict=False):
        assert (one.offset(), one.value()) == (number, value(number)), f"expected {number} and got {one.offset()}"
        if number in faults:
            faults[number]()


class TestMinio:
    @pytest.fixture(scope="class")
    def minio(self, tmp_path_factory):
        minio = Minio(tmp_path_factory.mktemp("minio"))
        try:
            minio.start()
            yield minio
        finally:
            minio.process.end(signal.SIGKILL)

    @pytest.fixture(scope="class")
    def cluster(self, running_cluster, minio):
        """A cluster whose topic `old` has left all disks."""
        with running_cluster(minio.settings()) as cluster:
            # Segments of this size need a multipart upload.
            create(cluster, "old", {"segment.bytes": str(7 << 20)})
            write(cluster, "old", RECORDS)
            java("configs", "--bootstrap-server", cluster.bootstrap, "--alter", "--topic", "old",
                 "--add-config", ",".join(map("=".join, TIERED.items())))
            await_offload(cluster, "old", RECORDS)
            yield cluster

    @pytest.mark.parametrize(("wrong", "cause"), [
        pytest.param({"bucket": "absent"}, "NoSuchBucket", id="bucket"),
        pytest.param({"secret": "wrong-secret-1234"}, "SignatureDoesNotMatch", id="key"),
    ])
    def test_a_wrong_setting_is_reported_with_its_cause_and_without_the_secret(self, tmp_path, minio, wrong, cause):
        done = run([BROKER, "start", "-c", Processes(tmp_path, minio.settings(**wrong)).properties(1)], ok=False)
        printed = (done.stdout + done.stderr).decode()
        assert done.returncode != 0 and cause in printed and "secret-1234" not in printed, printed

    def test_segments_are_copied_and_leave_all_disks(self, cluster):
        pages = (urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics").read() for port in cluster.metrics_ports)
        copied = sum(int(re.search(rb'remotecopybytes_total (\d+)', page)[1]) for page in pages)
        assert copied > RECORDS * len(value(0)), f"the metrics count {copied} bytes"

    @pytest.mark.long
    def test_kafka_python_and_kafka_get_offsets_find_offsets_in_the_store(self, cluster):
        consumer = kafka.KafkaConsumer(bootstrap_servers=cluster.bootstrap.split(","))
        partition = kafka.TopicPartition("old", 0)
        found = consumer.offsets_for_times({partition: FIRST_TIME + 12_345})[partition]
        consumer.close()
        assert found.offset == 12_345, found
        for query, offset in [("earliest-local", RECORDS), ("latest-tiered", RECORDS - 1)]:
            printed = java("get-offsets", "--bootstrap-server", cluster.bootstrap, "--topic", "old", "--time", query)
            assert printed.strip() == f"old:0:{offset}", (query, printed)

    def test_kafka_dump_log_decodes_the_remote_log_metadata(self, cluster):
        files = ",".join(str(file) for file in cluster.dir(1).glob("__remote_log_metadata-*/*.log"))
        printed = java("dump-log", "--remote-log-metadata-decoder", "--files", files)
        assert all(part in printed for part in ("old-0", "startOffset=0,", "COPY_SEGMENT_FINISHED")), printed[-2000:]

    def test_librdkafka_reads_all_while_the_leader_is_killed_and_minio_restarts(self, cluster, minio):
        [leader] = cluster.leaders("old")
        read(cluster, "old", RECORDS, {
            1000: lambda: cluster.processes[leader].end(signal.SIGKILL),
            8000: lambda: minio.process.end(signal.SIGKILL),
            8001: minio.start,
        })
        cluster.restart(leader)

    def test_a_follower_that_is_behind_all_disks_is_rebuilt_from_the_store(self, cluster):
        cluster.await_isr(["old"])
        follower = min({1, 2, 3} - cluster.leaders("old"))
        cluster.processes[follower].end()
        write(cluster, "old", 2000)
        gone = f"[!{follower}]/old-0/{RECORDS:020}.log"
        until(120, "the new records leave the disks", lambda: not any(cluster.folder.glob(gone)))
        cluster.restart(follower)
        cluster.await_isr(["old"])
        await_offload(cluster, "old", RECORDS + 2000)

    def test_local_records_are_written_and_read_while_minio_hangs(self, cluster, minio):
        minio.process.process.send_signal(signal.SIGSTOP)
        try:
            create(cluster, "new", TIERED)
            write(cluster, "new", 5000)
            read(cluster, "new", 5000)
            assert len(list(cluster.folder.glob(f"?/new-0/{0:020}.log"))) >= 2, "a segment has left uncopied"
        finally:
            minio.process.process.send_signal(signal.SIGCONT)
        await_offload(cluster, "new", 5000)

    def test_deleted_topics_leave_no_objects(self, cluster, minio):
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
        assert any(minio.bucket.rglob("xl.meta")), "the bucket is empty before"
        topics = [topic for topic in admin.list_topics(timeout=60).topics if not topic.startswith("__")]
        for done in admin.delete_topics(topics).values():
            done.result(60)
        until(120, "only the identity stays",
              lambda: ["/identity-" in path for path, _, files in os.walk(minio.bucket) if files] == [True])


class TestFolder:
    @pytest.fixture(scope="class")
    def dev(self, tmp_path_factory):
        """`broker dev --tiered`, whose topic `old` has left all disks."""
        dev = Dev(tmp_path_factory.mktemp("dev"))
        overrides = ["--override=log.local.retention.ms=1", "--override=log.retention.ms=-1"]
        args = ["--tiered", "--topic", "old:1", "--port", str(dev.ports[0]), "--dir", dev.data, "--log", "warn"]
        process = Process("dev", [BROKER, "dev", *args, *overrides], dev.folder)
        try:
            process.wait_for("are ready after")
            write(dev, "old", 3000)
            await_offload(dev, "old", 3000)
            yield dev
        finally:
            process.end()

    def test_kcat_reads_from_the_store(self, dev):
        kcat = ["kcat", "-C", "-b", dev.bootstrap, "-t", "old", "-o", "beginning", "-e", "-q"]
        assert run(kcat).stdout.split() == [value(number) for number in range(3000)], "kcat has read other records"

    @pytest.mark.long
    def test_a_slow_java_consumer_gets_the_records_of_both_tiers(self, dev):
        # The fetches of both topics must go to the same broker.
        admin = AdminClient({"bootstrap.servers": dev.bootstrap})
        replicas = admin.list_topics("old", 60).topics["old"].partitions[0].replicas
        topic = NewTopic("local", 1, replica_assignment=[replicas], config={"remote.storage.enable": "false"})
        admin.create_topics([topic])["local"].result(60)
        write(dev, "local", 6000)

        source = Path(__file__).with_name("programs") / "SlowConsumer.java"
        printed = run([*JAVA, source, dev.bootstrap, "local", "old"], timeout=200)
        from_disk, from_store = map(int, printed.stdout.split())
        assert from_store > 0 and from_disk < 6000, f"{from_disk} records from the disk, and {from_store} from the store"

    @pytest.mark.parametrize(("topic", "damage"), [
        pytest.param("missing", None, id="missing"),
        pytest.param("cut", lambda data: data[:-500], id="cut"),
        pytest.param("damaged", lambda data: data[:-9] + b"x" + data[-8:], id="damaged"),
    ])
    def test_a_bad_object_gives_an_error_until_it_is_restored(self, dev, topic, damage):
        create(dev, topic, TIERED)
        before = set((dev.data / "store").rglob("*.log"))
        write(dev, topic, 3000)
        await_offload(dev, topic, 3000)

        first = min(set((dev.data / "store").rglob("*.log")) - before)
        whole = first.read_bytes()
        first.write_bytes(damage(whole)) if damage else first.unlink()
        for number, one in enumerate(poll(dev, topic)):
            if one.error():
                break
            assert number < 2999 and one.value() == value(number), f"no error up to offset {one.offset()}"
        assert one.error().code() == confluent_kafka.KafkaError.UNKNOWN, one.error()
        assert first.name in (dev.folder / "dev.err").read_text(), f"the log does not name {first.name}"

        first.write_bytes(whole)
        read(dev, topic, 3000)
