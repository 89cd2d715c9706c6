"""Clusters of our brokers and Kafka's own tools, for the tests and benchmarks with unmodified clients."""

import contextlib
import os
import pathlib
import re
import signal
import socket
import subprocess
import time

from confluent_kafka.admin import AdminClient

BROKER = os.environ["BROKER"]
KAFKA_LIBS = os.environ["KAFKA_LIBS"]
TUTORIALS = pathlib.Path(__file__).parent / "tutorials"
# The clients send fixed timestamps, which are older than the default retention.
KEEP_RECORDS = "log.retention.ms=-1"


def until(seconds, what, holds):
    deadline = time.monotonic() + seconds
    while True:
        last = holds()
        if last is True:
            return
        if time.monotonic() > deadline:
            raise AssertionError(f"not in {seconds} s: {what}; last seen: {last}")
        time.sleep(0.05)


def run(args, stdin=None, timeout=60, ok=True):
    done = subprocess.run(args, input=stdin, capture_output=True, timeout=timeout, check=False)
    if ok and done.returncode != 0:
        raise AssertionError(f"{args[0]} exits {done.returncode}: {done.stderr.decode(errors='replace')[-600:]}")
    return done


# ---------------------------------------------------------------- clusters

def free_ports(count):
    sockets = [socket.socket() for _ in range(count)]
    for one in sockets:
        one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        one.bind(("127.0.0.1", 0))
    ports = [one.getsockname()[1] for one in sockets]
    for one in sockets:
        one.close()
    return ports


class Process:
    """One process of ours, its output in files."""

    def __init__(self, name, args, folder):
        self.name, self.folder = name, folder
        with open(folder / f"{name}.out", "ab") as out, open(folder / f"{name}.err", "ab") as err:
            self.process = subprocess.Popen(args, stdout=out, stderr=err, stdin=subprocess.DEVNULL)

    def wait_for(self, text, seconds=30, times=1):
        def there():
            if self.process.poll() is not None:
                raise AssertionError(f"{self.name} ended with {self.process.returncode}: {self.last_error()}")
            output = (self.folder / f"{self.name}.out").read_text()
            return output.count(text) >= times or output[-200:]
        until(seconds, f"{self.name} prints {text!r}", there)

    def last_error(self):
        return (self.folder / f"{self.name}.err").read_text()[-800:]

    def end(self, how=signal.SIGTERM, seconds=45):
        if how is not None and self.process.poll() is None:
            self.process.send_signal(how)
        try:
            return self.process.wait(seconds)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
            raise AssertionError(f"{self.name} does not end after {seconds} s: {self.last_error()}") from None


class Dev:
    """`broker dev`: three brokers and a controller in one process."""

    def __init__(self, folder):
        self.folder = folder
        # Three consecutive ports. The kernel assigns the lower half of its range last.
        base = next(port for port in range(19092, 30000, 10) if all(is_free(port + more) for more in range(3)))
        self.ports = [base, base + 1, base + 2]
        self.bootstrap = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        self.data = folder / "dev-data"
        self.process = None

    def start(self):
        args = [BROKER, "dev", "--port", str(self.ports[0]), "--dir", str(self.data)]
        for override in ["log.segment.bytes=1048576", "log.index.interval.bytes=512", KEEP_RECORDS]:
            args += ["--override", override]
        self.process = Process("dev", [*args, "--log", "warn"], self.folder)
        self.process.wait_for("are ready after")
        output = (self.folder / "dev.out").read_text()
        assert re.search(r"ready after \d+ ms", output), output

    def stop(self):
        code = self.process.end()
        assert code == 0, f"exit {code} {self.process.last_error()}"

    def kill(self):
        if self.process is not None:
            self.process.end(signal.SIGKILL)

    def broker_dirs(self):
        return [self.data / f"broker-{id}" for id in (1, 2, 3)]

    def metadata_dirs(self):
        return [self.data / "controller-3001", *self.broker_dirs()]


def is_free(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
            return True
        except OSError:
            return False


class Processes:
    """Three `broker start` processes, each broker and controller."""

    def __init__(self, folder, overrides=(), inside=None, binary=BROKER):
        self.folder = folder
        self.binaries = dict.fromkeys((1, 2, 3), binary)
        self.inside = inside or {}  # by node: what its process is started with, to see another file system
        ports = free_ports(9)
        self.ports, self.controller_ports, self.metrics_ports = ports[:3], ports[3:6], ports[6:]
        self.bootstrap = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        voters = ",".join(f"{id}@127.0.0.1:{port}" for id, port in zip((1, 2, 3), self.controller_ports))
        self.cluster_id = run([BROKER, "random-uuid"]).stdout.decode().strip()
        self.processes = {}
        for id, port, controller in zip((1, 2, 3), self.ports, self.controller_ports):
            lines = [
                f"node.id={id}",
                "process.roles=broker,controller",
                f"listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}",
                "controller.listener.names=CONTROLLER",
                f"controller.quorum.voters={voters}",
                f"log.dirs={self.dir(id)}",
                "default.replication.factor=3",
                "min.insync.replicas=2",
                "log.segment.bytes=1048576",
                KEEP_RECORDS,
                *(line.replace("{dir}", str(self.dir(id))) for line in overrides),
            ]
            self.properties(id).write_text("\n".join(lines) + "\n")
            run([*self.inside.get(id, []), binary, "format", "-t", self.cluster_id, "-c", str(self.properties(id))])

    def dir(self, id):
        return self.folder / f"{id}"

    def properties(self, id):
        return self.folder / f"{id}.properties"

    def launch(self, id):
        args = [*self.inside.get(id, []), self.binaries[id], "start", "-c", str(self.properties(id))]
        args += ["--log", os.environ.get("CLIENTS_LOG", "info"), "--metrics", f"127.0.0.1:{self.metrics_ports[id - 1]}"]
        self.processes[id] = Process(f"broker-{id}", args, self.folder)

    def start(self):
        for id in (1, 2, 3):
            self.launch(id)
        for id in (1, 2, 3):
            self.processes[id].wait_for("is ready after")
        self.await_isr([])

    def restart(self, id):
        lives = self.lives(id)
        self.launch(id)
        self.processes[id].wait_for("is ready after", times=lives + 1)

    def leaders(self, topic):
        seen = AdminClient({"bootstrap.servers": self.bootstrap}).list_topics(timeout=10)
        return {p.leader for p in seen.topics[topic].partitions.values()}

    def lives(self, id):
        return (self.folder / f"broker-{id}.out").read_text().count("is ready after")

    def await_isr(self, topics, seconds=60):
        """Waits until all brokers are registered and the ISRs of these topics are complete."""
        admin = AdminClient({"bootstrap.servers": self.bootstrap})

        def full():
            seen = admin.list_topics(timeout=10)
            # The broker that answers may not know a new topic yet.
            if unknown := set(topics) - set(seen.topics):
                return f"no topic {unknown}"
            partitions = [p for topic in topics for p in seen.topics[topic].partitions.values()]
            short = [(p.id, p.isrs) for p in partitions if len(p.isrs) < 3 or p.leader < 0]
            return (len(seen.brokers) == 3 and not short) or (sorted(seen.brokers), short)

        until(seconds, "every ISR is full", full)

    def stop(self):
        for process in self.processes.values():
            process.process.send_signal(signal.SIGTERM)
        codes = [process.end(None) for process in self.processes.values()]
        assert codes == [0, 0, 0], f"exits {codes} {[node.last_error() for node in self.processes.values()]}"

    def kill(self):
        for process in self.processes.values():
            process.process.kill()
        for process in self.processes.values():
            process.process.wait()

    def broker_dirs(self):
        return [self.dir(id) for id in (1, 2, 3)]

    metadata_dirs = broker_dirs


@contextlib.contextmanager
def running(cluster):
    """Starts a cluster, and kills it at the end of the context."""
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.kill()


# ---------------------------------------------------------------- Kafka's own tools

TOOLS = {
    "topics": "org.apache.kafka.tools.TopicCommand",
    "console-producer": "org.apache.kafka.tools.ConsoleProducer",
    "console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "share-groups": "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
    "streams-groups": "org.apache.kafka.tools.streams.StreamsGroupCommand",
    "console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
    "get-offsets": "org.apache.kafka.tools.GetOffsetShell",
    "transactions": "org.apache.kafka.tools.TransactionsCommand",
    "verifiable-producer": "org.apache.kafka.tools.VerifiableProducer",
    "reassign-partitions": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    "log-dirs": "org.apache.kafka.tools.LogDirsCommand",
    "dump-log": "org.apache.kafka.tools.DumpLogSegments",
    "metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
    "acls": "org.apache.kafka.tools.AclCommand",
    "configs": "kafka.admin.ConfigCommand",
    "features": "org.apache.kafka.tools.FeatureCommand",
    "cluster": "org.apache.kafka.tools.ClusterTool",
    "broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
}


# Starts a program that uses Apache Kafka's libraries. Its class or source file follows.
JAVA = ["java", "-Xmx512M", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto", "-Dlog4j2.level=ERROR",
        "-Dlog4j2.statusLoggerLevel=OFF", "-cp", f"{KAFKA_LIBS}/*"]


def java_command(tool, *args):
    return [*JAVA, TOOLS[tool], *args]


def java(tool, *args, stdin=None, timeout=90):
    return run(java_command(tool, *args), stdin=stdin, timeout=timeout).stdout.decode()
