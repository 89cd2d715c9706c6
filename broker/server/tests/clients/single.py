"""One node that is broker and controller: ours, or Apache Kafka with the same properties."""

import pathlib
import signal
import time

import confluent_kafka
from compare import KAFKA, compiler_cpu
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic
from testbed import BROKER, JAVA, Process, free_ports, run, until

SETTINGS = [
    "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0",
    "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
    "transaction.state.log.num.partitions=1", "log.cleaner.backoff.ms=100", "log.initial.task.delay.ms=0",
    "log.segment.delete.delay.ms=100",
]


class Single:
    """`name` is `ours` or `kafka`."""

    def __init__(self, name, folder, settings=()):
        self.name, self.folder, self.data = name, folder / name, folder / name / "data"
        self.folder.mkdir(parents=True)
        port, controller = free_ports(2)
        self.bootstrap, self.properties = f"127.0.0.1:{port}", self.folder / "server.properties"
        self.properties.write_text("\n".join([
            "node.id=1", "process.roles=broker,controller", "controller.listener.names=CONTROLLER",
            f"listeners=PLAINTEXT://{self.bootstrap},CONTROLLER://127.0.0.1:{controller}",
            f"controller.quorum.voters=1@127.0.0.1:{controller}", f"log.dirs={self.data}", *SETTINGS, *settings,
        ]) + "\n")
        tool = [BROKER, "format"] if name == "ours" else [*JAVA, "kafka.tools.StorageTool", "format"]
        run([*tool, "-t", run([BROKER, "random-uuid"]).stdout.decode().strip(), "-c", str(self.properties)])

    def __enter__(self):
        start = [BROKER, "start", "--log", "info", "-c"] if self.name == "ours" else KAFKA
        self.process = Process(self.name, [*start, str(self.properties)], self.folder)
        try:
            until(120, f"{self.name} serves", self.serves)
        except BaseException:
            self.process.end(signal.SIGKILL)
            raise
        self.admin = AdminClient(self.config())
        return self

    def __exit__(self, *_):
        del self.admin
        self.process.end()

    def serves(self):
        return b" 1 brokers" in run(["kcat", "-L", "-m", "1", "-b", self.bootstrap], ok=False).stdout

    def config(self, **more):
        return {"bootstrap.servers": self.bootstrap, "log_level": 0, **{k.replace("_", "."): v for k, v in more.items()}}

    def create(self, topic, config, partitions=1):
        self.admin.create_topics([NewTopic(topic, partitions, 1, config=config)])[topic].result(30)
        until(30, f"{topic} has a log", (self.data / f"{topic}-0").exists)

    def alter(self, topic, config):
        entries = [ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET) for key, value in config.items()]
        for done in self.admin.incremental_alter_configs([ConfigResource("topic", topic, incremental_configs=entries)]).values():
            done.result(30)

    def cleaned(self, topic):
        """The offset below which the log cleaner has cleaned the first partition."""
        checkpoint = self.data / "cleaner-offset-checkpoint"
        lines = checkpoint.read_text().splitlines() if checkpoint.exists() else []
        return next((int(line.split()[2]) for line in lines if line.startswith(f"{topic} 0 ")), 0)

    def await_cleaning(self, topic):
        """Waits until all segments but the active one are clean."""
        def is_clean():
            active = max(int(path.stem) for path in (self.data / f"{topic}-0").glob("*.log"))
            return 0 < active <= self.cleaned(topic) or (self.cleaned(topic), active)
        until(300, f"{self.name} cleans {topic}", is_clean)

    def read(self, topic, isolation="read_committed"):
        """Everything in the first partition."""
        consumer = confluent_kafka.Consumer(self.config(group_id="unused", enable_auto_commit=False,
                                                        enable_partition_eof=True, isolation_level=isolation))
        consumer.assign([confluent_kafka.TopicPartition(topic, 0, confluent_kafka.OFFSET_BEGINNING)])
        records, deadline = [], time.monotonic() + 60
        while time.monotonic() < deadline:
            if (one := consumer.poll(1)) is None:
                continue
            if not one.error():
                records.append((one.offset(), one.key(), one.value(), one.timestamp(), one.headers()))
            elif one.error().code() == confluent_kafka.KafkaError._PARTITION_EOF:
                consumer.close()
                return records
        raise TimeoutError(f"{self.name} does not serve the end of {topic}")

    def cpu(self):
        """CPU-seconds of the process. The id is that of clock_getcpuclockid(3), which Python lacks."""
        return time.clock_gettime(~self.process.process.pid << 3 | 2)

    def compiler_cpu(self):
        return compiler_cpu(self.process.process.pid)

    def peak_mib(self):
        status = pathlib.Path(f"/proc/{self.process.process.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) / 1024
