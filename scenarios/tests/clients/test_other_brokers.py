"""`trial torture` on franz-go's kfake, which can leave out features of Kafka."""

import json
import os
import subprocess

import pytest
from trials import PROGRAMS, long

RETRIES = "that a retry neither duplicates nor reorders a record"
GROUPS = "consumer groups and their committed offsets"
TRANSACTIONS = "the atomicity and isolation of transactions"
COPIES = "exactly-once processing"
# The keys of CreateTopics, JoinGroup and InitProducerId.
MINIMAL = ["--release", "2.3", "--without", "19,11,22"]


def build_kfake(folder):
    build = ["go", "build", "-buildvcs=false", "-o", folder / "kfake"]
    subprocess.run(build, cwd=PROGRAMS / "kfake", env={**os.environ, "CGO_ENABLED": "0"}, check=True)
    return folder / "kfake"


@pytest.fixture(scope="module")
def kfake(folder):
    return build_kfake(folder)


def torture(kfake, folder, flags, *options):
    """Returns the exit code and the text of a run on a new cluster."""
    with subprocess.Popen([kfake, *flags], stdout=subprocess.PIPE, text=True) as cluster:
        try:
            command = [os.environ["TRIAL"], "torture", "--bootstrap", cluster.stdout.readline().strip(), "--time", "3s", *options]
            done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=300, check=False)
        finally:
            cluster.kill()
    return done.returncode, " ".join((done.stdout + done.stderr).split())


@pytest.mark.parametrize(("flags", "untested"), [
    # This release has no DescribeCluster, no topic ids and only OffsetFetch v5. Only its controller creates topics.
    (["--release", "2.3", "--brokers", "3"], [COPIES]),
    (MINIMAL, ["topics with chosen replicas and settings", RETRIES, GROUPS, TRANSACTIONS, COPIES]),
    long(["--refuse-settings"], []),
    long(["--release", "0.11.0"], [COPIES]),
])
def test_a_broker_passes_with_the_features_that_it_has(kfake, tmp_path, flags, untested):
    code, text = torture(kfake, tmp_path, flags)
    assert code == 0, text
    assert [part.split(", because")[0] for part in text.split("Not tested: ")[1:]] == untested, text

    check = [os.environ["TRIAL"], "--format", "json", "check", "target/trial/torture"]
    [stored] = json.loads(subprocess.run(check, cwd=tmp_path, capture_output=True, check=True).stdout)
    assert [line.split(", because")[0] for line in stored["untested"]] == untested


def test_a_loss_fails_on_a_broker_without_any_feature(kfake, tmp_path):
    code, text = torture(kfake, tmp_path, [*MINIMAL, "--drop-writes"])
    assert code == 10 and "lost-write" in text, text


def test_a_chosen_workload_is_not_skipped(kfake, tmp_path):
    code, text = torture(kfake, tmp_path, MINIMAL, "--workload", "produce", "transfer")
    assert code == 11 and "lacks InitProducerId" in text, text
