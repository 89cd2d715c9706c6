"""A lost acknowledged record fails a run or a hunt, even if nothing checks the result of the application."""

import shlex
import sys
from pathlib import Path

import pytest
from trials import PROGRAMS, long, trial

SEND = [sys.executable, PROGRAMS / "send.py"]
LAPTOP = """services:
  kafka:
    image: apache/kafka:4.1.0
    environment: { KAFKA_NODE_ID: 1, KAFKA_MIN_INSYNC_REPLICAS: 1 }
"""


@pytest.mark.parametrize(("flags", "acks", "code"), [
    ("--runs 3", "1", 10),
    # The file does not state the number of replicas, so the leader can change.
    ("--runs 3 --config laptop.yaml", "1", 10),
    long("--fail-fast --set min.insync.replicas=1", "all", 10),
    long("--fail-fast --set unclean.leader.election.enable=true", "all", 10),
    long("--fail-fast --set replication.factor=1", "all", 10),
    long("--runs 12 --config laptop.yaml --set min.insync.replicas=2", "all", 0),
])
def test_a_hunt_loses_records_only_with_unsafe_settings(tmp_path: Path, flags: str, acks: str, code: int) -> None:
    (tmp_path / "laptop.yaml").write_text(LAPTOP)
    hunt = shlex.split(f"hunt --simulated --no-shrink --topic orders {flags} --")
    found, results, _ = trial(tmp_path, *hunt, *SEND, acks)
    checks = {failure["check"] for failure in results["failures"]}
    assert (found, bool(checks & {"lost-write", "unseen"})) == (code, code == 10), results["failures"]


def test_a_built_in_allowance_does_not_cover_an_application(tmp_path: Path) -> None:
    code, report, _ = trial(tmp_path, "run", "requested-elections", "--seed", 1, "--no-files", "--", *SEND, "all")
    assert (code, "acknowledged records are gone" in report["failure"]) == (10, True), report["failure"]
