#!/usr/bin/env python3
"""Records what a release offers and writes: `released/freeze.py COMMIT FOLDER_WITH_ITS_BINARIES`.

It leaves out the examples, schemas, catalog files, help texts and public paths that an earlier release has.

Needs confluent-kafka, kcat, cc, Java, Maven, Node, and in KAFKA_LIBS the folder with the jars of .ci/kafka/pom.xml.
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
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

from data_directories import freeze_broker
from public_paths import freeze_paths

HERE = Path(__file__).resolve().parent
# The number of each release but the latest. Up to 5, it is also the version of its run folders.
VERSIONS = {"7e41871": 1, "154ba51": 2, "55cbfc5": 3, "7e3fd76": 4, "e153dd3": 5}
LATEST = 6
# The first version that can run the scenarios whose names begin with this word.
FIRST_VERSIONS = {"transactions": 2, "tiered": 4, "mark": 6}
# Version 5 has the histories of version 4, so one run for each kind of clients is enough.
RUNS_OF_VERSION_5 = ("no-fault", "transactions", "tiered-groups")
COPIES = ["--copies", "orders:invoices", "--records", "20", "--expect", "at-least-once"]
KCAT = "kcat -b 127.0.0.1:9092 -K :"
COPIER = ["sh", "-c", f"{KCAT} -C -e -t orders | {KCAT} -P -t invoices"]
# Lets the page's own module write the link to a run of the playground.
LINK_WRITER = """
const { fragmentOf } = await import(`data:text/javascript,${encodeURIComponent(process.argv[1])}`);
console.log(await fragmentOf(JSON.parse(process.argv[2])));
"""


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


def earlier_texts() -> set[str]:
    """The catalog files, schemas and help texts of the releases that are frozen."""
    texts = {file.read_text() for file in HERE.glob("*/schemas/*")}
    helps = [json.loads(file.read_text()) for file in HERE.glob("*/*-help.json")]
    for path in HERE.glob("*/*.tar.gz"):
        with tarfile.open(path) as archive:
            for entry in archive:
                file = archive.extractfile(entry)
                if file and entry.name == "./help.json":
                    helps.append(json.load(file))
                elif file and entry.name.startswith("./catalog/"):
                    texts.add(file.read().decode())
    return texts | {text for commands in helps for text in commands.values()}


@dataclass
class Trial:
    """Runs the `trial` of a release in the folder `out`."""

    binary: Path
    out: Path
    version: int

    def run(self, *words: str, codes: tuple[int, ...] = (0, 10)) -> subprocess.CompletedProcess[str]:
        # A run records its command, and a simulated one also its variables. They must not have a path of this machine.
        variables = {"PATH": os.defpath, "LANG": "C.UTF-8"}
        if words[0] == "serve":
            variables["PATH"] = os.pathsep.join([str(Path(sys.executable).parent), os.defpath])
        if "--kafka" in words:
            variables["HOME"] = str(Path.home())
        done = subprocess.run(
            ["trial", *words],
            executable=self.binary,
            capture_output=True,
            text=True,
            cwd=self.out,
            env=variables,
            check=False,
        )
        assert done.returncode in codes, done
        return done

    def record(self, name: str, command: str, *words: str, codes: tuple[int, ...] = (0, 10)) -> None:
        self.run(command, "--seed", "1", "--out", f"runs/{name}", *words, codes=codes)
        # From version 3, a folder also has findings that its history alone does not show.
        of_folder = [(f"{name}.folder", name)] if self.version >= 3 else []
        for file, history in [(name, f"{name}/history.jsonl"), *of_folder]:
            checked = self.run("check", f"runs/{history}", "--format", "json", codes=(0, *codes))
            verdict = json.loads(checked.stdout)[0] | {"exit": checked.returncode}
            write(self.out / "verdicts" / f"{file}.json", json.dumps(verdict))

    def record_shards(self, prefix: str, command: str, *words: str) -> None:
        for shard in ("0/2", "1/2"):
            self.run(command, "--shard", shard, "--out", f"{prefix}shards", *words, codes=(0, 10, 11))
        merged = self.run("merge", f"{prefix}shards", "--out", "merged", "--format", "json", codes=(0, 10, 11))
        write(self.out / f"{prefix}merged.json", merged.stdout)
        shutil.rmtree(self.out / "merged")


def record_hunt(trial: Trial, runs: int) -> None:
    # This copier ignores a refused write, so the hunt has a failure to reduce.
    hunt = ["hunt", "one-broker.toml", "--simulated", "--runs", str(runs), "--tries", "1"]
    trial.record_shards("hunt-", *hunt, *COPIES, "--", *COPIER[:-1], f"{COPIER[-1]}; true")


def record_version_5(trial: Trial) -> None:
    """Records a feed with a check, a system, a bundle, the shards of a hunt, and a corpus."""
    feed = ["--feed", "orders", "--records", "7"]
    trial.record("checked", "run", "one-broker.toml", *feed, "--check", "echo checked", "--", *COPIER)
    trial.record("system", "run", "no-fault.toml", "--system", "system.toml")

    subprocess.run(["cc", "-Os", "-s", "-nostdlib", "-static-pie", "-o", "hello", "hello.c"], cwd=trial.out, check=True)
    # The run is inconclusive, because this program is not a client.
    trial.run("run", "one-broker.toml", "--seed", "1", "--out", "packed", "--", "./hello", codes=(11,))
    trial.run("pack", "packed", "--out", "bundle.tar")
    # Only the bundle may have them.
    shutil.rmtree(trial.out / "packed")
    (trial.out / "hello").unlink()

    record_hunt(trial, runs=2)
    trial.run("explore", "--swarm", "--seeds", "1", "--no-shrink", "--corpus", "corpus")
    shutil.rmtree(trial.out / "target")


def record_version_6(trial: Trial) -> None:
    """Records a folder and shards with each verdict, and an input with headers, times and bursts."""
    write(trial.out / "server.properties", "default.replication.factor=3\nmin.insync.replicas=2\nnum.partitons=2\n")
    trial.record("no-fault", "run", "no-fault.toml", "--config", "server.properties", codes=(0,))
    trial.record("violation", "run", "acks-1-forbidden.toml", codes=(10,))
    trial.record("inconclusive", "run", "mark-not-reached.toml", codes=(11,))

    trial.record_shards("", "explore", "no-fault.toml", "acks-1-forbidden.toml", "--runs", "4", "--no-shrink")
    trial.record_shards("pass-", "explore", "no-fault.toml", "--runs", "2")
    trial.record_shards("inconclusive-", "explore", "mark-not-reached.toml", "--runs", "2")
    record_hunt(trial, runs=2)

    feed = ["--copies", "orders:invoices", "--expect", "at-least-once", "--rate", "10/s", "--burst", "2"]
    feed += ["--input", "records.jsonl", "--input-format", "json"]
    checks = ["--check", "echo checked", "--", "sh", "asserts.sh"]
    trial.record("serve", "serve", "--port", "0", *feed, *checks, "python", "billing.py")
    copier = ["sh", "-c", f"{KCAT} -C -c 4 -t orders | {KCAT} -P -t invoices"]
    options = ["--instances", "2", "--date", "2026-03-02"]
    trial.record("simulated", "run", "one-broker.toml", *feed, *options, "--", *copier)
    shutil.rmtree(trial.out / "target", ignore_errors=True)


def record_playground_link(binary: Path, commit: str) -> None:
    request = json.dumps({"challenge": "two-faults", "seed": "7"})
    answer = json.loads(subprocess.check_output([binary, "playground-run"], input=request, text=True))
    run = {key: answer[key] for key in ("scenario", "seed", "challenge", "verdict")}

    module = output("git", "show", f"{commit}:scenarios/playground/page/link.js")
    link = output("node", "--input-type=module", "--eval", LINK_WRITER, module, json.dumps(run))
    write(HERE / commit / "playground-link.json", json.dumps({"link": link.strip()} | run, indent=2) + "\n")


def freeze_trial(binary: Path, out: Path, version: int) -> None:
    trial = Trial(binary, out, version)
    write(out / "scenario-schema.json", output(binary, "scenario", "schema"))
    for listed in json.loads(output(binary, "scenario", "list", "--format", "json")):
        write(out / "catalog" / f"{listed['name']}.toml", output(binary, "scenario", "show", listed["name"]))
    for file in sorted((HERE / "scenarios").glob("*.toml")):
        if version >= FIRST_VERSIONS.get(file.stem.split("-")[0], 1):
            write(out / file.name, file.read_text())
            if version < 5 or version == 5 and file.stem in RUNS_OF_VERSION_5:
                trial.record(file.stem, "run", file.name)

    if version >= 3:
        shutil.copytree(HERE / "programs", out, dirs_exist_ok=True)
        write(out / "billing.py", (HERE.parent / "scenarios/examples/applications/billing.py").read_text())
    if version >= 4:
        write(out / "one-broker.toml", 'name = "one-broker"\ncluster = { brokers = 1, controllers = 0 }\n')
    if version in (3, 4, 5):
        checks = ["--check", "echo checked", "--", "sh", "asserts.sh"] if version >= 5 else ["--"]
        trial.record("serve", "serve", "--port", "0", *COPIES, *checks, "python", "billing.py")
        trial.record_shards("", "explore", "no-fault.toml", "acks-1-forbidden.toml", "--seeds", "6", "--no-shrink")
    if version in (4, 5):
        trial.record("simulated", "run", "one-broker.toml", "--instances", "2", *COPIES, "--", *COPIER)
    if version == 4:
        trial.record("kafka", "run", "leader-change.toml", "--kafka", "4.3.1")
        trial.record("kafka-known-bug", "run", "late-registration", "--kafka", "4.3.1")
    if version == 5:
        record_version_5(trial)
    if version == 6:
        record_version_6(trial)
    # Pages are large, and no command reads them.
    for page in out.rglob("*.html"):
        page.unlink()


def sources(commit: str, pattern: str) -> dict[str, str]:
    """The text of each file whose path ends with the pattern, by that end."""
    files = output("git", "ls-tree", "-r", "--name-only", commit).splitlines()
    found = (re.search(f"/({pattern})$", file) for file in files if not re.search("^released/|/src/", file))
    return {end[1]: output("git", "show", f"{commit}:{end.string}") for end in found if end}


def freeze_examples(commit: str) -> None:
    """An example is one file or one folder. It is kept as a whole, with the modules that it includes."""
    examples: dict[str, dict[str, str]] = defaultdict(dict)
    for path, text in sources(commit, r"examples/(?!project/.*toml).*\.(?:rs|py|java|mjs|toml|sql)").items():
        examples[path.split("/")[1]][path] = text

    for files in examples.values():
        if all(text in map(Path.read_text, HERE.glob(f"*/{path}")) for path, text in files.items()):
            continue
        modules = re.findall(r"^mod (\w+);", "".join(files.values()), re.MULTILINE)
        for part in [files, *(examples.get(module, {}) for module in modules)]:
            for path, text in part.items():
                write(HERE / commit / path, text)


def anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = entry.mtime = 0
    entry.uname = entry.gname = ""
    return entry


def main(commit: str, binaries: Path) -> None:
    release, version = HERE / commit, VERSIONS.get(commit, LATEST)
    known = earlier_texts()
    release.mkdir()
    freeze_paths(commit)
    # The interfaces of 154ba51 replaced those of the first release, so only its data is kept.
    if version >= 2:
        freeze_examples(commit)
        for path, text in sources(commit, r"schemas/.*\.json").items():
            if text not in known:
                write(release / path, text)
    if version == 6:
        record_playground_link(binaries / "trial", commit)

    for name, freeze in [("trial", freeze_trial), ("broker", freeze_broker)]:
        with tempfile.TemporaryDirectory() as out, tarfile.open(release / f"{name}.tar.gz", "w:gz") as archive:
            if version >= 2:
                changed = {words: text for words, text in help_texts(binaries / name).items() if text not in known}
                write(Path(out, "help.json"), json.dumps(changed))
            freeze(binaries / name, Path(out), version)
            for file in list(Path(out).glob("catalog/*")):
                if file.read_text() in known:
                    file.unlink()
            archive.add(out, ".", filter=anonymous)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(sys.argv[1], Path(sys.argv[2]).resolve())
