"""Compares our broker with Apache Kafka, with the same configuration and the same clients. See compare.sh."""

import argparse
import contextlib
import os
import pathlib
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

import loads
from tables import print_table

BROKER = os.environ["BROKER"]
LIBS = os.environ["KAFKA_LIBS"]
JAVA = ["java", "-XX:+UseG1GC", "-Dlog4j2.level=ERROR", "-Dlog4j2.statusLoggerLevel=OFF", "-cp", f"{LIBS}/*"]
# Compiler threads must not exit, because their CPU time is read.
KAFKA = [*JAVA, "-Xmx1G", "-Xms1G", "-XX:-UseDynamicNumberOfCompilerThreads", "kafka.Kafka"]
TICKS = os.sysconf("SC_CLK_TCK")
PARTS = ["produce", "consume", "latency", "transactions", "groups", "idle"]
# Each figure is the median of this many rounds.
WINDOW = 3
# The seconds after which a load ends, even if the brokers are not warm.
WARM_UP = float(os.environ.get("WARM_UP", 600))


def free_ports(count):
    sockets = [socket.socket() for _ in range(count)]
    for one in sockets:
        one.bind(("127.0.0.1", 0))
    ports = [one.getsockname()[1] for one in sockets]
    for one in sockets:
        one.close()
    return ports


def run(args, **more):
    done = subprocess.run(args, capture_output=True, text=True, **more)
    if done.returncode != 0:
        raise SystemExit(f"{args[0]} exits {done.returncode}: {done.stdout[-300:]}{done.stderr[-600:]}")
    return done.stdout


def compiler_cpu(pid: int) -> float:
    ticks = 0
    for thread in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            name, fields = (thread / "stat").read_text().rsplit(")", 1)
            if "CompilerThre" in name:
                ticks += sum(map(int, fields.split()[11:13]))
    return ticks / TICKS


class Cluster:
    """Three nodes, each broker and controller."""

    def __init__(self, name, folder):
        self.name, self.folder, self.processes = name, folder, []
        ports = free_ports(6)
        self.ports = ports[:3]
        self.bootstrap = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        voters = ",".join(f"{node}@127.0.0.1:{port}" for node, port in zip((1, 2, 3), ports[3:]))
        cluster_id = run([BROKER, "random-uuid"]).strip()
        for node in (1, 2, 3):
            (folder / f"{node}.properties").write_text("\n".join([
                f"node.id={node}", "process.roles=broker,controller",
                f"listeners=PLAINTEXT://127.0.0.1:{ports[node - 1]},CONTROLLER://127.0.0.1:{ports[node + 2]}",
                "controller.listener.names=CONTROLLER", f"controller.quorum.voters={voters}",
                f"log.dirs={folder}/{node}", "default.replication.factor=3", "min.insync.replicas=2",
                "offsets.topic.replication.factor=3", "num.partitions=3", "log.segment.delete.delay.ms=100",
                "log.initial.task.delay.ms=0", "group.initial.rebalance.delay.ms=0",
            ]) + "\n")
            tool = [BROKER, "format"] if name == "ours" else [*JAVA, "kafka.tools.StorageTool", "format"]
            run([*tool, "-t", cluster_id, "-c", str(folder / f"{node}.properties")])

    def start(self):
        """Seconds until a record is acknowledged by all."""
        began = time.monotonic()
        for node in (1, 2, 3):
            start = [BROKER, "start", "-c"] if self.name == "ours" else KAFKA
            out = open(self.folder / f"{node}.out", "wb")
            args = [*start, str(self.folder / f"{node}.properties")]
            self.processes.append(subprocess.Popen(args, stdout=out, stderr=out, stdin=subprocess.DEVNULL))
        while True:
            # kcat gives up by itself, so that each try asks the cluster anew.
            tried = subprocess.run(["kcat", "-P", "-q", "-b", self.bootstrap, "-t", "first", "-X", "acks=all", "-X",
                                    "message.timeout.ms=250"], input=b"x", capture_output=True)
            if tried.returncode == 0:
                return time.monotonic() - began
            if time.monotonic() - began > 120:
                raise SystemExit(f"{self.name} does not serve; see {self.folder}: {tried.stderr[-300:]}")

    def cpu(self) -> float:
        """CPU-seconds of all nodes. The ids are those of clock_getcpuclockid(3), which Python lacks."""
        return sum(time.clock_gettime(~process.pid << 3 | 2) for process in self.processes)

    def compiler_cpu(self) -> float:
        """The part of `cpu` that JVMs have spent on compiling."""
        return sum(compiler_cpu(process.pid) for process in self.processes)

    def rss(self):
        mib = []
        for process in self.processes:
            for line in pathlib.Path(f"/proc/{process.pid}/status").read_text().splitlines():
                if line.startswith("VmRSS:"):
                    mib.append(int(line.split()[1]) / 1024)
        return max(mib)

    def stop(self):
        for process in self.processes:
            process.kill()
            process.wait()


def is_warm(rounds: list[loads.Round]) -> bool:
    """Whether the cost has stopped falling. A busy compiler means that it will fall later, even if it is level."""
    if len(rounds) < 2 * WINDOW:
        return False
    before, last = rounds[-2 * WINDOW:-WINDOW], rounds[-WINDOW:]
    is_level = statistics.median(one.cost for one in last) > 0.97 * statistics.median(one.cost for one in before)
    return is_level and statistics.median(one.compiling for one in last) < 0.1


def warm_rounds(name: str, what: str, load: Iterator[loads.Round], seconds: float = WARM_UP) -> list[loads.Round]:
    """Repeats a load until the brokers are warm, and returns the last rounds. Returns none if Kafka does not get there."""
    rounds, deadline = [], time.monotonic() + seconds
    with contextlib.closing(load):
        for one in load:
            rounds.append(one)
            print(f"{name}, {what}, round {len(rounds)}: {one.rate:,.0f}/s, {one.cost:,.2f} CPU-s per million, "
                  f"{one.compiling:.0%} compiling", file=sys.stderr)
            if is_warm(rounds) or (len(rounds) >= WINDOW and time.monotonic() > deadline):
                break
    if name == "kafka" and not is_warm(rounds):
        print(f"NOT WARM: {name}, {what}: left out after {len(rounds)} rounds", file=sys.stderr)
        return []
    return rounds[-WINDOW:]


def cpu_seconds(rounds: list[loads.Round], operations: int) -> float | None:
    """The median for this many operations."""
    return statistics.median(one.cost for one in rounds) * operations / 1e6 if rounds else None


def measure(cluster: Cluster, args: argparse.Namespace) -> dict[str, float]:
    figures = {"start to the first acknowledged record, s": cluster.start(), "memory of a broker idle, MiB": cluster.rss()}

    def warm(what: str, load: Iterator[loads.Round]) -> float | None:
        """Records the warm rounds of a load. Returns their rate."""
        if not (last := warm_rounds(cluster.name, what, load, args.warm_up)):
            return None
        figures[f"{what}: CPU-s per million"] = statistics.median(one.cost for one in last)
        figures[f"{what}: per second"] = rate = statistics.median(one.rate for one in last)
        if len(latencies := [1000 * seconds for one in last for seconds in one.latencies]) > 1:
            percentiles = statistics.quantiles(latencies, n=100, method="inclusive")
            figures[f"{what}: median, ms"] = percentiles[49]
            figures[f"{what}: 99th percentile, ms"] = percentiles[98]
        return rate

    for part, load in (("produce", loads.produce), ("consume", loads.consume)):
        if part in args.parts:
            for size, records in ((100, args.records), (1024, args.records // 5)):
                warm(f"{part} records of {size} bytes", load(cluster, records, size))
    if "transactions" in args.parts:
        warm("transactions", loads.transactions(cluster, args.seconds))
    if "groups" in args.parts:
        warm("offset commits of groups", loads.commits(cluster, args.seconds))
    if "latency" in args.parts or "idle" in args.parts:
        alone = warm("single requests", loads.requests(cluster, args.seconds))
    figures["memory of a broker after load, MiB"] = cluster.rss()
    if "idle" in args.parts:
        loads.create_idle_partitions(cluster, args.idle_partitions)
        what = f"the same with {args.idle_partitions:,} idle partitions"
        if (beside := warm(what, loads.requests(cluster, args.seconds))) and alone:
            figures[f"{what}: share of the rate"] = beside / alone
    return figures


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="compare.sh", formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--only", choices=["ours", "kafka"], help="measures one broker")
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS, help="the loads")
    parser.add_argument("--records", type=int, default=1_000_000,
                        help="records of 100 bytes in a round of produce or consume; a fifth as many of 1 KiB")
    parser.add_argument("--seconds", type=float, default=3, help="the length of a round of the other loads")
    parser.add_argument("--warm-up", type=float, default=WARM_UP, help=f"ends a load after these seconds, and {WINDOW} rounds")
    parser.add_argument("--idle-partitions", type=int, default=5000, help="each has three replicas")
    args = parser.parse_args()
    if args.records < 5 or args.seconds <= 0 or args.idle_partitions < 1:
        parser.error("--records must be at least 5, and --seconds and --idle-partitions must be positive")
    return args


def main():
    args = arguments()
    # Unwinds, so that the brokers and their files are removed.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    table = {}
    for name in ("ours", "kafka"):
        if args.only not in (None, name):
            continue
        folder = pathlib.Path(tempfile.mkdtemp(prefix=f"compare-{name}-"))
        cluster = Cluster(name, folder)
        try:
            for what, figure in measure(cluster, args).items():
                table.setdefault(what, {})[name] = figure
        finally:
            cluster.stop()
            shutil.rmtree(folder, ignore_errors=True)
    print_table({what: (row.get("ours"), row.get("kafka")) for what, row in table.items()})
    print("CPU-seconds are the total of three nodes.")


if __name__ == "__main__":
    main()
