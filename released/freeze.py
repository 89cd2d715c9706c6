#!/usr/bin/env python3
"""Records what a release offers and writes: `released/freeze.py COMMIT FOLDER_WITH_ITS_BINARIES`.

Needs confluent-kafka, kcat, Java, Maven, and in KAFKA_LIBS the folder with the jars of .ci/kafka/pom.xml.
The tests that read the result are listed in CONTRIBUTING.md.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from data_directories import freeze_broker
from public_paths import freeze_paths

HERE = Path(__file__).resolve().parent
# The version of the data directories and run folders that a release writes, if it is not the latest.
VERSIONS = {"7e41871": 1, "154ba51": 2, "55cbfc5": 3}
LATEST = 4
# The first version that can run the scenarios whose names begin with this word.
FIRST_VERSIONS = {"transactions": 2, "tiered": 4}


def output(*command: str | Path) -> str:
    return subprocess.run(command, check=True, capture_output=True, text=True, cwd=HERE.parent).stdout


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def help_texts(program: Path, *words: str) -> dict[str, str]:
    text = output(program, *words, "--help")
    texts = {" ".join(words): text}
    # The commands can stand under several headings.
    commands = re.split(r"\n(?:Arguments|Options):\n", text)[0]
    for command in re.findall(r"^  (\S+)", commands, re.MULTILINE):
        if command != "help":
            texts |= help_texts(program, *words, command)
    return texts


def freeze_trial(trial: Path, out: Path, version: int) -> None:
    def run(*words: str) -> subprocess.CompletedProcess[str]:
        # A run records its command, which must not contain a path of this machine.
        path = {"PATH": os.pathsep.join([str(trial.parent), str(Path(sys.executable).parent), os.defpath])}
        path |= {"HOME": str(Path.home())} if "--kafka" in words else {}
        done = subprocess.run(["trial", *words], capture_output=True, text=True, cwd=out, env=path, check=False)
        assert done.returncode in (0, 10), done
        return done

    def record(name: str, command: str, *words: str) -> None:
        run(command, "--seed", "1", "--out", f"runs/{name}", *words)
        # From version 3, a folder also has findings that its history alone does not show.
        for file, history in [(name, f"{name}/history.jsonl"), *([(f"{name}.folder", name)] if version >= 3 else [])]:
            checked = run("check", f"runs/{history}", "--format", "json")
            verdict = json.loads(checked.stdout)[0] | {"exit": checked.returncode}
            write(out / "verdicts" / f"{file}.json", json.dumps(verdict))

    write(out / "scenario-schema.json", output(trial, "scenario", "schema"))
    for listed in json.loads(output(trial, "scenario", "list", "--format", "json")):
        write(out / "catalog" / f"{listed['name']}.toml", output(trial, "scenario", "show", listed["name"]))
    for file in sorted((HERE / "scenarios").glob("*.toml")):
        if version >= FIRST_VERSIONS.get(file.stem.split("-")[0], 1):
            write(out / file.name, file.read_text())
            record(file.stem, "run", file.name)
    if version >= 3:
        write(out / "billing.py", (HERE.parent / "scenarios/examples/applications/billing.py").read_text())
        copies = ["--copies", "orders:invoices", "--records", "20", "--expect", "at-least-once"]
        record("serve", "serve", "--port", "0", *copies, "--", "python", "billing.py")
        campaign = ["explore", "no-fault.toml", "acks-1-forbidden.toml", "--seeds", "6", "--no-shrink"]
        for shard in ("0/2", "1/2"):
            run(*campaign, "--shard", shard, "--out", "shards")
        write(out / "merged.json", run("merge", "shards", "--out", "merged", "--format", "json").stdout)
        shutil.rmtree(out / "merged")
    if version >= 4:
        write(out / "one-broker.toml", 'name = "one-broker"\ncluster = { brokers = 1, controllers = 0 }\n')
        kcat = "kcat -b 127.0.0.1:9092 -K :"
        copier = ["sh", "-c", f"{kcat} -C -e -t orders | {kcat} -P -t invoices"]
        record("simulated", "run", "one-broker.toml", "--instances", "2", *copies, "--", *copier)
        record("kafka", "run", "leader-change.toml", "--kafka", "4.3.1")
        record("kafka-known-bug", "run", "late-registration", "--kafka", "4.3.1")
    # Pages are large, and no command reads them.
    for page in out.rglob("*.html"):
        page.unlink()


def anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = entry.mtime = 0
    entry.uname = entry.gname = ""
    return entry


def main(commit: str, binaries: Path) -> None:
    release, version = HERE / commit, VERSIONS.get(commit, LATEST)
    release.mkdir()
    freeze_paths(commit)
    for file in output("git", "ls-tree", "-r", "--name-only", commit).splitlines():
        kept = re.search(r"/(examples/.*\.(?:rs|py|java|mjs)|schemas/.*\.json)$", file)
        # The interfaces of 154ba51 replaced those of the first release, so only its data is kept.
        if kept and version >= 2 and "/src/" not in file and not file.startswith("released/"):
            write(release / kept[1], output("git", "show", f"{commit}:{file}"))
    for name, freeze in [("trial", freeze_trial), ("broker", freeze_broker)]:
        with tempfile.TemporaryDirectory() as out, tarfile.open(release / f"{name}.tar.gz", "w:gz") as archive:
            if version >= 2:
                write(Path(out, "help.json"), json.dumps(help_texts(binaries / name)))
            freeze(binaries / name, Path(out), version)
            archive.add(out, ".", filter=anonymous)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(sys.argv[1], Path(sys.argv[2]).resolve())
