"""Tiered storage with unmodified clients: on MinIO, and on the folder of `broker dev --tiered`."""

import contextlib
import os
import re
import signal
import urllib.request
from pathlib import Path

import confluent_kafka
import kafka
from confluent_kafka.admin import AdminClient, NewTopic
from testbed import BROKER, JAVA, TALLY, Dev, Process, Processes, expect, free_ports, java, run, until

KEY, SECRET = "trial-user", "trial-secret-1234"
TIERED = {"remote.storage.enable": "true", "local.retention.ms": "1"}
SETTINGS = [
    "remote.log.storage.system.enable=true",
    "remote.log.manager.task.interval.ms=200",
    "rlmm.config.remote.log.metadata.topic.num.partitions=2",
]
RECORDS, FIRST_TIME = 20_000, 1_700_000_000_000


class Minio:
    def __init__(self, folder):
        self.folder, self.bucket = folder, folder / "minio" / "segments"
        self.bucket.mkdir(parents=True)
        self.address = f"127.0.0.1:{free_ports(1)[0]}"

    def start(self):
        env = [f"MINIO_ROOT_USER={KEY}", f"MINIO_ROOT_PASSWORD={SECRET}", "MINIO_BROWSER=off", "MINIO_UPDATE=off"]
        args = ["server", self.bucket.parent, "--address", self.address, "--certs-dir", self.folder / "certs"]
        self.process = Process("minio", ["env", *env, os.environ["MINIO"], *args], self.folder)
        until(120, "MinIO serves", self.serves)

    def serves(self):
        with contextlib.suppress(OSError):
            return urllib.request.urlopen(f"http://{self.address}/minio/health/cluster", timeout=5).status == 200

    def settings(self, bucket="segments", secret=SECRET):
        keys = {"url": f"s3://{bucket}/cluster", "endpoint": f"http://{self.address}", "region": "us-east-1",
                "access.key.id": KEY, "secret.access.key": secret}
        return [*SETTINGS, *(f"rsm.config.{key}={value}" for key, value in keys.items())]


def value(number):
    return b"%010d" % number * 100


def create(cluster, topic, config):
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.create_topics([NewTopic(topic, 1, 3, config=config)])[topic].result(60)


def write(cluster, topic, count):
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    for number in range(count):
        producer.produce(topic, value(number), partition=0, timestamp=FIRST_TIME + number)
    expect(producer.flush(120) == 0, "records are left in the producer")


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
    expect(False, "nothing has arrived for two minutes")


def read(cluster, topic, count, faults=()):
    """`faults` maps offsets to functions."""
    records = (one for one in poll(cluster, topic) if not one.error())
    for number, one in zip(range(count), records, strict=False):
        expect((one.offset(), one.value()) == (number, value(number)), "expected", number, "and got", one.offset())
        if number in faults:
            faults[number]()


def is_refused(folder, settings, cause):
    folder.mkdir()
    done = run([BROKER, "start", "-c", Processes(folder, settings).properties(1)], ok=False)
    printed = (done.stdout + done.stderr).decode()
    expect(done.returncode != 0 and cause in printed and "secret-1234" not in printed, printed)


def s3_checks(cluster, minio):
    def copies():
        # Segments of this size need a multipart upload.
        create(cluster, "old", {"segment.bytes": str(7 << 20)})
        write(cluster, "old", RECORDS)
        java("configs", "--bootstrap-server", cluster.bootstrap, "--alter", "--topic", "old",
             "--add-config", ",".join(map("=".join, TIERED.items())))
        await_offload(cluster, "old", RECORDS)
        pages = (urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics").read() for port in cluster.metrics_ports)
        copied = sum(int(re.search(rb'remotecopybytes_total (\d+)', page)[1]) for page in pages)
        expect(copied > RECORDS * len(value(0)), "the metrics count", copied, "bytes")

    def survives():
        [leader] = cluster.leaders("old")
        read(cluster, "old", RECORDS, {
            1000: lambda: cluster.processes[leader].end(signal.SIGKILL),
            8000: lambda: minio.process.end(signal.SIGKILL),
            8001: minio.start,
        })
        cluster.restart(leader)

    def rebuilds():
        cluster.await_isr(["old"])
        follower = min({1, 2, 3} - cluster.leaders("old"))
        cluster.processes[follower].end()
        write(cluster, "old", 2000)
        gone = f"[!{follower}]/old-0/{RECORDS:020}.log"
        until(120, "the new records leave the disks", lambda: not any(cluster.folder.glob(gone)))
        cluster.restart(follower)
        cluster.await_isr(["old"])
        await_offload(cluster, "old", RECORDS + 2000)

    def searches():
        consumer = kafka.KafkaConsumer(bootstrap_servers=cluster.bootstrap.split(","))
        partition = kafka.TopicPartition("old", 0)
        found = consumer.offsets_for_times({partition: FIRST_TIME + 12_345})[partition]
        consumer.close()
        expect(found.offset == 12_345, found)
        for query, offset in [("earliest-local", RECORDS), ("latest-tiered", RECORDS - 1)]:
            printed = java("get-offsets", "--bootstrap-server", cluster.bootstrap, "--topic", "old", "--time", query)
            expect(printed.strip() == f"old:0:{offset}", query, printed)

    def decodes():
        files = ",".join(str(file) for file in cluster.dir(1).glob("__remote_log_metadata-*/*.log"))
        printed = java("dump-log", "--remote-log-metadata-decoder", "--files", files)
        expect(all(part in printed for part in ("old-0", "startOffset=0,", "COPY_SEGMENT_FINISHED")), printed[-2000:])

    def hangs():
        minio.process.process.send_signal(signal.SIGSTOP)
        try:
            create(cluster, "new", TIERED)
            write(cluster, "new", 5000)
            read(cluster, "new", 5000)
            expect(len(list(cluster.folder.glob(f"?/new-0/{0:020}.log"))) >= 2, "a segment has left uncopied")
        finally:
            minio.process.process.send_signal(signal.SIGCONT)
        await_offload(cluster, "new", 5000)

    def deletes():
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
        expect(any(minio.bucket.rglob("xl.meta")), "the bucket is empty before")
        for done in admin.delete_topics(["old", "new"]).values():
            done.result(60)
        until(120, "only the identity stays",
              lambda: ["/identity-" in path for path, _, files in os.walk(minio.bucket) if files] == [True])

    if TALLY.check("tiered: segments are copied to MinIO, and leave all disks", copies):
        TALLY.check("tiered: kafka-python and kafka-get-offsets find offsets in the store", searches)
        TALLY.check("tiered: kafka-dump-log decodes __remote_log_metadata", decodes)
        TALLY.check("tiered: librdkafka reads all while the leader is killed and MinIO restarts", survives)
        TALLY.check("tiered: a follower that is behind all disks is rebuilt from the store", rebuilds)
        TALLY.check("tiered: local records are written and read while MinIO hangs", hangs)
        TALLY.check("tiered: deleted topics leave no objects", deletes)


def folder_checks(dev):
    def serves():
        write(dev, "old", 3000)
        await_offload(dev, "old", 3000)
        kcat = ["kcat", "-C", "-b", dev.bootstrap, "-t", "old", "-o", "beginning", "-e", "-q"]
        expect(run(kcat).stdout.split() == [value(number) for number in range(3000)], "kcat has read other records")

    def feeds_a_slow_consumer():
        # The fetches of both topics must go to the same broker.
        admin = AdminClient({"bootstrap.servers": dev.bootstrap})
        replicas = admin.list_topics("old", 60).topics["old"].partitions[0].replicas
        topic = NewTopic("local", 1, replica_assignment=[replicas], config={"remote.storage.enable": "false"})
        admin.create_topics([topic])["local"].result(60)
        write(dev, "local", 6000)
        printed = run([*JAVA, Path(__file__).with_name("SlowConsumer.java"), dev.bootstrap, "local", "old"], timeout=200)
        from_disk, from_store = map(int, printed.stdout.split())
        expect(from_store > 0 and from_disk < 6000, from_disk, "records from the disk, and", from_store, "from the store")

    def reports(topic, damage):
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
            expect(number < 2999 and one.value() == value(number), "no error up to offset", one.offset())
        expect(one.error().code() == confluent_kafka.KafkaError.UNKNOWN, one.error())
        expect(first.name in (dev.folder / "dev.err").read_text(), "the log does not name", first.name)
        first.write_bytes(whole)
        read(dev, topic, 3000)

    TALLY.check("tiered: kcat reads from the folder of `broker dev --tiered`", serves)
    TALLY.check("tiered: a slow Java consumer gets the records of both tiers", feeds_a_slow_consumer)
    damages = {"missing": None, "cut": lambda data: data[:-500], "damaged": lambda data: data[:-9] + b"x" + data[-8:]}
    for topic, damage in damages.items():
        TALLY.check(f"tiered: a {topic} object gives an error until it is restored", reports, topic, damage)


def tiered_checks(folder):
    minio, dev = Minio(folder), Dev(folder)
    with contextlib.ExitStack() as stack:
        stack.callback(lambda: minio.process.end(signal.SIGKILL))
        minio.start()
        for what, settings, cause in [
            ("bucket", minio.settings(bucket="absent"), "NoSuchBucket"),
            ("key", minio.settings(secret="wrong-secret-1234"), "SignatureDoesNotMatch"),
        ]:
            sentence = f"tiered: a wrong {what} is reported with its cause, and without the secret"
            TALLY.check(sentence, is_refused, folder / what, settings, cause)
        cluster = Processes(folder, minio.settings())
        stack.callback(cluster.kill)
        cluster.start()
        s3_checks(cluster, minio)
    overrides = ["--override=log.local.retention.ms=1", "--override=log.retention.ms=-1"]
    args = ["--tiered", "--topic", "old:1", "--port", str(dev.ports[0]), "--dir", dev.data, "--log", "warn"]
    process = Process("dev", [BROKER, "dev", *args, *overrides], folder)
    try:
        process.wait_for("are ready after")
        folder_checks(dev)
    finally:
        process.end()
