#!/usr/bin/env python3
"""Saves samples of the data that a release of `trial` writes, in releases/COMMIT.

    store.py COMMIT PATH_OF_ITS_TRIAL SAMPLE...

Name the samples whose format the release changed. They need confluent-kafka, kcat, cc, Node and Docker Compose, and
`kafka` also needs Java and Maven.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
SCENARIOS = HERE.parents[1]
COPIES = ["--copies", "orders:invoices", "--expect", "at-least-once"]
KCAT = "kcat -b 127.0.0.1:9092 -K :"
COPIER = f"{KCAT} -C -e -t orders | {KCAT} -P -t invoices"
PROGRAMS = ["asserts.sh", "billing.py", "hello.c"]
COMPOSE = """services:
  kafka:
    image: apache/kafka:4.3.1
  writer:
    image: shell:1
    command: [sh, -c, "echo booked > /data/state; exec 3<>/dev/tcp/kafka/9092; while :; do sleep 1; done"]
    volumes: ["data:/data"]
  dashboard:
    image: dashboard:1
volumes:
  data:
"""
# The page's own module writes the link to a run of the playground.
LINK_WRITER = """
const { fragmentOf, viewpointSuffix } = await import(`data:text/javascript,${encodeURIComponent(process.argv[1])}`);
const run = JSON.parse(process.argv[2]);
console.log(await fragmentOf(run) + viewpointSuffix(run.viewpoint));
"""


@dataclass
class Release:
    """Runs the `trial` of a release in the folder `out`, which becomes the archive."""

    commit: str
    binary: Path
    out: Path

    def write(self, name: str, text: str) -> None:
        path = self.out / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def run(self, *words: str, codes: tuple[int, ...] = (0,), stdin: str = "") -> subprocess.CompletedProcess[str]:
        # A run records its command and its variables, which must not contain a path of this machine.
        variables = {"PATH": os.defpath, "LANG": "C.UTF-8"}
        if words[0] == "serve":
            variables["PATH"] = os.pathsep.join([str(Path(sys.executable).parent), os.defpath])
        if "--kafka" in words:
            variables["HOME"] = str(Path.home())
        if "--compose" in words:
            variables["XDG_CACHE_HOME"] = str(self.out / "target")
        done = subprocess.run(
            ["trial", *words],
            executable=self.binary,
            input=stdin,
            capture_output=True,
            text=True,
            cwd=self.out,
            env=variables,
            check=False,
        )
        assert done.returncode in codes, done
        return done

    def store_run(self, name: str, command: str, *words: str, codes: tuple[int, ...] = (0,)) -> None:
        """Stores a run folder, and the verdicts of `trial check` for the folder and for its history alone."""
        self.run(command, "--seed", "1", "--out", f"runs/{name}", *words, codes=codes)
        for file, history in [(name, f"{name}/history.jsonl"), (f"{name}.folder", name)]:
            checked = self.run("check", f"runs/{history}", "--format", "json", codes=(0, 10, 11))
            verdict = json.loads(checked.stdout)[0] | {"exit": checked.returncode}
            self.write(f"verdicts/{file}.json", json.dumps(verdict))

    def store_shards(self, prefix: str, code: int, command: str, *words: str) -> None:
        """Stores two shards, and the JSON of their merge, which must exit with `code`."""
        for shard in ("0/2", "1/2"):
            self.run(command, "--shard", shard, "--out", f"{prefix}shards", *words, codes=(0, 10, 11))
        merged = self.run("merge", f"{prefix}shards", "--out", "merged", "--format", "json", codes=(code,))
        self.write(f"{prefix}merged.json", merged.stdout)
        shutil.rmtree(self.out / "merged", ignore_errors=True)


def catalog(release: Release) -> None:
    """Exports the scenarios of the catalog that no earlier release has stored."""
    known = set()
    for path in HERE.glob("releases/*/trial.tar.gz"):
        with tarfile.open(path) as archive:
            files = (archive.extractfile(entry) for entry in archive if entry.name.startswith("./catalog/"))
            known |= {file.read().decode() for file in files if file}

    for listed in json.loads(release.run("scenario", "list", "--format", "json").stdout):
        text = release.run("scenario", "show", listed["name"]).stdout
        if text not in known:
            release.write(f"catalog/{listed['name']}.toml", text)


def histories(release: Release) -> None:
    for file in sorted((HERE / "inputs/scenarios").glob("*.toml")):
        release.store_run(file.stem, "run", file.name, codes=(0, 10, 11))


def runs(release: Release) -> None:
    """Stores a run folder with each verdict."""
    release.write("server.properties", "default.replication.factor=3\nmin.insync.replicas=2\nnum.partitons=2\n")
    release.store_run("no-fault", "run", "no-fault.toml", "--config", "server.properties")
    release.store_run("violation", "run", "acks-1-forbidden.toml", codes=(10,))
    release.store_run("inconclusive", "run", "mark-not-reached.toml", codes=(11,))


def kafka(release: Release) -> None:
    release.store_run("kafka", "run", "leader-change.toml", "--kafka", "4.3.1")
    release.store_run("kafka-known-bug", "run", "late-registration", "--kafka", "4.3.1", codes=(10,))


def applications(release: Release) -> None:
    """Stores the recording of external clients, and the options of a command and of a system."""
    feed = [*COPIES, "--changes-values", "--rate", "10/s", "--burst", "2"]
    feed += ["--input", "records.jsonl", "--input-format", "json"]
    billing = ["--check", "echo checked", "--", "sh", "asserts.sh", "python", "billing.py"]
    release.store_run("serve", "serve", "--port", "0", *feed, *billing, codes=(10,))

    options = ["--instances", "2", "--date", "2026-03-02"]
    copier = ["sh", "-c", COPIER.replace("-e", "-c 4")]
    release.store_run("simulated", "run", "one-broker.toml", *feed, *options, "--", *copier)
    checked = ["--feed", "orders", "--records", "7", "--check", "echo checked"]
    release.store_run("checked", "run", "one-broker.toml", *checked, "--", "sh", "-c", COPIER)
    release.store_run("system", "run", "no-fault.toml", "--system", "system.toml")


def containers(release: Release) -> None:
    with tempfile.TemporaryDirectory() as folder:
        shutil.copy("/bin/true", Path(folder, "copy"))
        subprocess.run(["bash", SCENARIOS / "tests/inputs/image.sh", "images.tar"], cwd=folder, check=True)
        shutil.copy(Path(folder, "images.tar"), release.out)

    # The PATH of `trial` may lack Compose, so the file is normalized here.
    normalize = ["docker-compose", "--project-name", "stored", "--file", "-", "config", "--no-path-resolution"]
    release.write("compose.yaml", subprocess.check_output(normalize, input=COMPOSE, text=True))
    flags = ["--compose", "compose.yaml", "--service", "writer", "--images", "images.tar"]
    release.store_run("compose", "run", "no-fault.toml", *flags, "--check", "cat $KAFKA_TRIAL_HOSTS/writer/data/state")
    (release.out / "images.tar").unlink()


def bundle(release: Release) -> None:
    compiler = ["cc", "-Os", "-s", "-nostdlib", "-static-pie"]
    subprocess.run([*compiler, "-o", "hello", "hello.c"], cwd=release.out, check=True)
    # The run is inconclusive, because this program is not a client.
    release.run("run", "one-broker.toml", "--seed", "1", "--out", "target/packed", "--", "./hello", codes=(11,))
    release.run("pack", "target/packed", "--out", "bundle.tar")
    # Only the bundle may contain the program.
    (release.out / "hello").unlink()


def shards(release: Release) -> None:
    """Stores the shards of each kind of campaign, and of each verdict."""
    failing = ["explore", "no-fault.toml", "acks-1-forbidden.toml", "--runs", "4"]
    release.store_shards("", 10, *failing, "--no-shrink")
    release.store_shards("pass-", 0, "explore", "no-fault.toml", "--runs", "2", "--ci-build-id", "build-7")
    release.store_shards("inconclusive-", 11, "explore", "mark-not-reached.toml", "--runs", "2")
    release.store_shards("shrunk-", 10, *failing)

    failures = json.loads((release.out / "merged.json").read_text())["failures"]
    release.write("accept.txt", "# Known failures.\n" + "".join(f"{failure['signature']}\n" for failure in failures))
    release.store_shards("accept-", 0, *failing, "--accept", "accept.txt")

    release.store_shards("swarm-", 0, "explore", "--swarm", "--campaign", "1", "--runs", "2")
    release.store_shards("verify-", 11, "verify", "--campaign", "1", "--time", "1s", "--jobs", "1")

    copies = [*COPIES, "--records", "20", "--", "sh", "-c"]
    release.store_shards("application-", 0, "explore", "one-broker.toml", "--runs", "2", *copies, COPIER)
    # This copier ignores a refused write, so the hunt has a failure to shrink.
    hunt = ["hunt", "one-broker.toml", "--simulated", "--runs", "4", "--tries", "1"]
    release.store_shards("hunt-", 10, *hunt, *copies, f"{COPIER}; true")


def assumptions(release: Release) -> None:
    """Stores run folders and shards that together have each kind of assumption."""
    release.write("topics.txt", "Topic: t\tPartitionCount: 1\tReplicationFactor: 3\tConfigs: min.insync.replicas=2\n")
    release.write("misspelled.properties", "min.insync.replicas=2\nnum.partitons=2\n")
    for name, file in [("topics", "topics.txt"), ("brokers", "misspelled.properties")]:
        release.store_run(name, "run", "no-fault.toml", "--config", file)
        release.store_shards(f"{name}-", 0, "explore", "no-fault.toml", "--runs", "2", "--config", file)

    orders = [json.dumps({"key": "ann", "value": {"id": f"order-100{number}"}}) for number in range(4)]
    release.write("orders.jsonl", "\n".join(orders) + "\n")
    application = ["--input", "orders.jsonl", "--input-format", "json", "--feed", "orders"]
    application += ["--", "sh", "-c", COPIER.replace("-e", "-c 4")]
    release.store_run("input", "run", "one-broker.toml", *application)
    release.store_shards("input-", 0, "hunt", "one-broker.toml", "--runs", "2", *application)


def generated(release: Release) -> None:
    """Stores shards with the run folder of a generated scenario, which loses records because of these settings."""
    settings = "default.replication.factor=2\nmin.insync.replicas=1\nunclean.leader.election.enable=true\n"
    release.write("unsafe.properties", settings + "num.partitons=2\n")
    swarm = ["explore", "--swarm", "--campaign", "1", "--runs", "4", "--no-shrink"]
    release.store_shards("generated-", 10, *swarm, "--config", "unsafe.properties")


def cures(release: Release) -> None:
    release.store_run("leader-change", "run", "leader-change.toml", codes=(10,))
    release.store_shards("cures-", 0, "explain", "runs/leader-change", "--cures", "--runs", "2")


def link(release: Release) -> None:
    """Stores a link to the second part of a challenge, with a moment and a view."""
    cut = {"at": "3s", "partition": {"groups": [["broker-1"], ["rest"]], "for": "8s"}}
    run = {"challenge": "two-faults", "seed": "7"}
    for request in [
        {"edit": {"set": ["acks", "1"]}},
        {"edit": {"add": cut}},
        {"edit": {"set": ["acks", "all"]}, "prevent": True},
    ]:
        answer = json.loads(release.run("playground-run", stdin=json.dumps(run | request)).stdout)
        assert "error" not in answer, answer
        run["scenario"] = answer["scenario"]
    sample = {key: answer[key] for key in ("scenario", "seed", "challenge", "prevent", "verdict")}
    sample["viewpoint"] = {"time": 4_250_999, "partition": "orders-0", "view": "election"}

    source = f"{release.commit}:scenarios/playground/page/link.js"
    module = subprocess.check_output(["git", "show", source], cwd=HERE, text=True)
    node = ["node", "--input-type=module", "--eval", LINK_WRITER, module, json.dumps(sample)]
    text = json.dumps({"link": subprocess.check_output(node, text=True).strip()} | sample, indent=2)
    (HERE / "releases" / release.commit / "playground-link.json").write_text(text + "\n")


RUNS = [histories, runs, kafka, applications, containers, bundle]
CAMPAIGNS = [shards, assumptions, generated, cures]
SAMPLES = {store.__name__: store for store in (catalog, *RUNS, *CAMPAIGNS, link)}


def anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = entry.mtime = 0
    entry.uname = entry.gname = ""
    return entry


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit")
    parser.add_argument("trial", type=Path)
    parser.add_argument("samples", nargs="+", choices=SAMPLES)
    args = parser.parse_args()
    folder = HERE / "releases" / args.commit
    if (folder / "trial.tar.gz").exists():
        parser.error(f"{folder} already contains samples, which must never change")
    folder.mkdir(exist_ok=True)

    with tempfile.TemporaryDirectory() as out:
        release = Release(args.commit, args.trial.resolve(), Path(out))
        for file in [*HERE.glob("inputs/*/*"), SCENARIOS / "examples/applications/billing.py"]:
            shutil.copy(file, out)
        release.write("one-broker.toml", 'name = "one-broker"\ncluster = { brokers = 1, controllers = 0 }\n')
        for name in args.samples:
            SAMPLES[name](release)

        # The archive contains only data. No command reads the pages.
        shutil.rmtree(release.out / "target", ignore_errors=True)
        for file in [*release.out.rglob("*.html"), *(release.out / name for name in PROGRAMS)]:
            file.unlink()
        with tarfile.open(folder / "trial.tar.gz", "w:gz") as archive:
            archive.add(out, ".", filter=anonymous)


if __name__ == "__main__":
    main()
