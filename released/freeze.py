#!/usr/bin/env python3
"""Records what a release offers and writes: `released/freeze.py COMMIT FOLDER_WITH_ITS_BINARIES`.

Needs confluent-kafka. The tests that read the result are listed in CONTRIBUTING.md.
"""

import json
import re
import signal
import subprocess
import sys
import tarfile
import tempfile
import time
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

HERE = Path(__file__).resolve().parent


def output(*command: str | Path) -> str:
    return subprocess.run(command, check=True, capture_output=True, text=True, cwd=HERE.parent).stdout


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def help_texts(program: Path, *words: str) -> dict[str, str]:
    text = output(program, *words, "-h")
    texts = {" ".join(words): text}
    commands = text.partition("Commands:\n")[2].partition("\n\n")[0]
    for command in re.findall(r"^  (\S+)", commands, re.MULTILINE):
        if command != "help":
            texts |= help_texts(program, *words, command)
    return texts


def fill(servers: str) -> list[Any]:
    """Writes what broker/server/tests/real_world/released.rs expects. Returns the clients, which must stay connected."""
    base = {"bootstrap.servers": servers, "log_level": 0}
    admin = AdminClient(base)
    config = {"retention.ms": "-1", "internal.segment.bytes": "300", "max.message.bytes": "5000"}
    admin.create_topics([NewTopic("orders", 1, 1, config=config)])["orders"].result()

    def send(producer: Producer, value: str) -> None:
        producer.produce("orders", key="key", value=value, headers={"header": value})
        assert producer.flush(30) == 0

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


def freeze_broker(broker: Path, out: Path) -> None:
    settings = ["offsets.topic.num.partitions", "transaction.state.log.num.partitions"]
    settings += ["transaction.state.log.replication.factor", "transaction.state.log.min.isr"]
    for name, ending in [("stopped", signal.SIGTERM), ("killed", signal.SIGKILL)]:
        command = [str(broker), "dev", "--brokers", "1", "--port", "0", "--format", "json", "--dir", str(out / name)]
        with subprocess.Popen(command + [f"--override={key}=1" for key in settings], stdout=subprocess.PIPE) as cluster:
            try:
                assert cluster.stdout is not None
                ready = json.loads(cluster.stdout.readline())
                clients = fill(ready["bootstrap_servers"])
            finally:
                cluster.send_signal(ending)
        del clients
        write(out / name / "ended-ms.txt", str(time.time_ns() // 1_000_000))
    write(out / "dev.json", json.dumps(ready | {"data": "data"}))


def freeze_trial(trial: Path, out: Path) -> None:
    def run(*words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([trial, *words], capture_output=True, text=True, cwd=out, check=False)

    write(out / "scenario-schema.json", output(trial, "scenario", "schema"))
    for listed in json.loads(output(trial, "scenario", "list", "--format", "json")):
        write(out / "catalog" / f"{listed['name']}.toml", output(trial, "scenario", "show", listed["name"]))
    for file in sorted((HERE / "scenarios").glob("*.toml")):
        write(out / file.name, file.read_text())
        folder = f"runs/{file.stem}"
        ran = run("run", file.name, "--seed", "1", "--out", folder)
        assert ran.returncode in (0, 10), ran
        checked = run("check", folder, "--format", "json")
        verdict = json.loads(checked.stdout)[0] | {"exit": checked.returncode}
        write(out / "verdicts" / f"{file.stem}.json", json.dumps(verdict))
        # The page is large, and no command reads it.
        (out / folder / "report.html").unlink()


def anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = entry.mtime = 0
    entry.uname = entry.gname = ""
    return entry


def main(commit: str, binaries: Path) -> None:
    release = HERE / commit
    release.mkdir()
    for file in output("git", "ls-tree", "-r", "--name-only", commit).splitlines():
        kept = re.search(r"/(examples/.*\.rs|schemas/.*\.json)$", file)
        if kept and "/src/" not in file and not file.startswith("released/"):
            write(release / kept[1], output("git", "show", f"{commit}:{file}"))
    for name, freeze in [("trial", freeze_trial), ("broker", freeze_broker)]:
        with tempfile.TemporaryDirectory() as out, tarfile.open(release / f"{name}.tar.gz", "w:gz") as archive:
            write(Path(out, "help.json"), json.dumps(help_texts(binaries / name)))
            freeze(binaries / name, Path(out))
            archive.add(out, ".", filter=anonymous)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(sys.argv[1], Path(sys.argv[2]).resolve())
