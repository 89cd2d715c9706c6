"""Brokers are killed while a producer writes at full speed."""

import signal
import time

import pytest
from flood import SETTINGS, assert_intact, flooding
from testbed import Processes, running

pytestmark = pytest.mark.part("kill")


@pytest.fixture(scope="module")
def cluster(folder):
    with running(Processes(folder, SETTINGS)) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def flood(cluster):
    with flooding(cluster) as flood:
        yield flood


def test_each_killed_broker_returns_to_every_isr(cluster, flood, pytestconfig):
    time.sleep(2)
    for index in range(pytestconfig.getoption("kills")):
        node = index % 3 + 1
        cluster.processes[node].end(signal.SIGKILL)
        time.sleep(1)
        cluster.restart(node)
        cluster.await_isr(["flood"])
    time.sleep(1)


def test_every_record_has_a_result(flood):
    flood.end()


def test_no_record_was_rejected(flood):
    assert not flood.failures


def test_no_acknowledged_record_is_lost_duplicated_or_out_of_order(cluster, flood):
    assert_intact(flood, cluster.bootstrap)


def test_the_whole_cluster_is_killed_at_once_and_loses_nothing(cluster, flood):
    cluster.kill()
    for process in cluster.processes.values():
        process.end(signal.SIGKILL)
    lives = {id: cluster.lives(id) for id in (1, 2, 3)}
    for id in (1, 2, 3):
        cluster.launch(id)
    for id in (1, 2, 3):
        cluster.processes[id].wait_for("is ready after", times=lives[id] + 1)
    cluster.await_isr(["flood"])
    assert_intact(flood, cluster.bootstrap)


def test_every_process_exits_with_0_after_sigterm(cluster):
    cluster.stop()
