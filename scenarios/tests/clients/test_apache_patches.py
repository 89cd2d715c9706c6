"""The checks of Kafka's files and memory: each fails after a one-line change of Kafka, and passes without it."""

import os
import pathlib
import subprocess
import zipfile
from typing import NamedTuple

import pytest
from trials import NEWEST, ROOT, trial

DENSE = ROOT / "scenarios/catalog/release/dense"
CASES = ROOT / "scenarios/tests/apache"
MAVEN = ["mvn", "-B", "-q", "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy", "-DoutputDirectory=."]


class Patch(NamedTuple):
    """Replaces the only occurrence of `old` in a class. A violation of `check` then contains the `evidence`."""

    name: str
    check: str
    scenario: pathlib.Path
    artifact: str
    source: str
    old: str
    new: str
    evidence: str


PATCHES = [
    Patch("index-points-to-next-batch", "index-entries", DENSE / "dense-classic-group.toml",
          "kafka-storage", "storage/internals/log/LogSegment",
          "append(batchLastOffset, physicalPosition)", "append(batchLastOffset + 1, physicalPosition)",
          "offset index entry"),
    Patch("snapshot-forgets-partition-epoch", "quorum-snapshot", DENSE / "dense-fresh-snapshot.toml",
          "kafka-metadata", "metadata/PartitionRegistration",
          "setPartitionEpoch(partitionEpoch);", "setPartitionEpoch(partitionEpoch + 1);",
          "partition_epoch"),
    Patch("cleaner-ignores-horizon", "cleaned-records", DENSE / "dense-compaction.toml",
          "kafka-storage", "storage/internals/log/Cleaner",
          "record.hasValue() || shouldRetainDeletes", "record.hasValue()",
          "it removed the tombstone"),
    Patch("classic-group-skips-validation", "commit-fencing", CASES / "stale-commits.toml",
          "kafka-group-coordinator", "coordinator/group/classic/ClassicGroup",
          "generationId < 0 && isInState(EMPTY)", "generationId >= 0",
          "group classic"),
    Patch("consumer-group-skips-validation", "commit-fencing", CASES / "stale-commits.toml",
          "kafka-group-coordinator", "coordinator/group/modern/consumer/ConsumerGroup",
          "memberEpoch < 0 && members().isEmpty()", "memberEpoch >= 0",
          "group consumer"),
    Patch("load-changes-generation", "loaded-state", DENSE / "dense-group-coordinator-fails.toml",
          "kafka-group-coordinator", "coordinator/group/GroupMetadataManager",
          "value.generation(),", "value.generation() + 1,",
          "generation"),
    Patch("load-changes-timeout", "loaded-state", DENSE / "dense-deposed-coordinator.toml",
          "kafka-transaction-coordinator", "coordinator/transaction/TransactionLog",
          "value.transactionTimeoutMs(),", "value.transactionTimeoutMs() * 2,",
          "transactional id"),
    Patch("load-changes-sequence", "node-state", DENSE / "dense-recovery.toml",
          "kafka-storage", "storage/internals/log/ProducerStateManager",
          "producerEntry.lastSequence();", "producerEntry.lastSequence() - 1;",
          "the last sequence"),
    Patch("resigned-leader-activates", "node-state", DENSE / "dense-elected-controller-cut-off.toml",
          "kafka-raft", "raft/KafkaRaftClient",
          "} else if (!quorum.isResigned()) {", "} else {",
          "had not committed a record of that epoch"),
]


def compile_patch(folder, patch):
    """Returns the folder with the changed classes. The first run with `--kafka` has fetched the jars."""
    jar = folder / f"{patch.artifact}-{NEWEST}-sources.jar"
    if not jar.exists():
        artifact = f"-Dartifact=org.apache.kafka:{patch.artifact}:{NEWEST}:jar:sources"
        subprocess.run([*MAVEN, artifact], cwd=folder, check=True)
    with zipfile.ZipFile(jar) as sources:
        text = sources.read(f"org/apache/kafka/{patch.source}.java").decode()
    assert text.count(patch.old) == 1

    file = folder / f"{pathlib.Path(patch.source).name}.java"
    file.write_text(text.replace(patch.old, patch.new))
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache")
    libs = cache / "kafka-trial/kafka" / NEWEST / "libs"
    options = ["-J-XX:TieredStopAtLevel=1", "-g", "-proc:none", "-nowarn", "-cp", f"{libs}/*"]
    subprocess.run(["javac", *options, "-d", folder / patch.name, file], check=True)
    return folder / patch.name


@pytest.mark.long
@pytest.mark.parametrize("patch", PATCHES, ids=lambda patch: patch.name)
def test_a_check_is_exercised_by_the_release_and_fails_with_a_patch(folder, patch):
    words = ["run", patch.scenario, "--seed", 1, "--kafka", NEWEST, "--no-files"]
    code, report, _ = trial(folder, *words)
    [check] = [check for check in report["checks"] if check["id"] == patch.check]
    assert code == 0 and check["opportunities"] > 0, (check, report["reasons"], report["violations"])

    # One run of a cold JVM takes less time than a warm-up for the patched classes.
    code, report, _ = trial(folder, *words, "--cold-jvm", "--patch", compile_patch(folder, patch))
    found = [violation["evidence"] for violation in report["violations"] if violation["check"] == patch.check]
    assert code == 10 and patch.evidence in str(found), (report["reasons"], report["violations"])
    assert report["kafka"]["known_bug"] is None
