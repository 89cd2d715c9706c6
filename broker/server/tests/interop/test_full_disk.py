"""The only disk of broker 3 fills up while a producer writes at full speed."""

import subprocess

import pytest
from flood import SETTINGS, assert_intact, flooding
from testbed import Processes, run, running, until

pytestmark = pytest.mark.part("full-disk")


class SmallDisk:
    """A tmpfs at `at`, which is visible only to processes that run `inside` its namespace."""

    def __init__(self, at, mebibytes):
        self.at, self.holder, self.inside = at, None, []
        at.mkdir()
        for unshare, nsenter in ((["-m"], ["-m"]), (["-U", "-r", "-m"], ["-U", "-m", "--preserve-credentials"])):
            script = f"mount -t tmpfs -o size={mebibytes}m tmpfs '{at}' && echo mounted && exec sleep infinity"
            holder = subprocess.Popen(
                ["unshare", *unshare, "sh", "-c", script], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
            )
            if holder.stdout.readline().strip() == b"mounted":
                self.holder, self.inside = holder, ["nsenter", "-t", str(holder.pid), *nsenter]
                return
            holder.wait()

    def grow(self, mebibytes):
        run([*self.inside, "mount", "-o", f"remount,size={mebibytes}m", str(self.at)])

    def end(self):
        if self.holder is not None:
            self.holder.kill()
            self.holder.wait()


@pytest.fixture(scope="module")
def disk(folder):
    disk = SmallDisk(folder / "3", 48)
    if disk.holder is None:
        pytest.skip("no tmpfs may be mounted here")
    yield disk
    disk.end()


@pytest.fixture(scope="module")
def cluster(folder, disk):
    with running(Processes(folder, SETTINGS, inside={3: disk.inside})) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def flood(cluster):
    with flooding(cluster) as flood:
        yield flood


def test_the_broker_reports_the_full_disk_and_exits_with_1(cluster, flood):
    victim = cluster.processes[3]
    code = victim.process.wait(120)
    assert code == 1, f"exits {code} {victim.last_error()}"
    output = victim.last_error()
    assert "No space left" in output or "ENOSPC" in output or "os error 28" in output, f"does not say why: {output}"


def test_the_other_brokers_keep_working(cluster, flood):
    def acked():
        return sum(1 for offsets in flood.acked for offset in offsets[-2_000_000:] if offset >= 0)

    until(30, "the others lead everything", lambda: cluster.leaders("flood") <= {1, 2} or cluster.leaders("flood"))
    before = acked()
    until(30, "records are acknowledged without it", lambda: acked() > before + 1000 or acked() - before)


def test_every_record_has_a_result(flood):
    flood.end()


def test_every_replica_has_all_records_after_a_restart_with_free_space(cluster, disk, flood):
    disk.grow(2048)
    cluster.restart(3)
    cluster.await_isr(["flood"], 120)
    assert not flood.failures, dict(flood.failures)
    assert_intact(flood, cluster.bootstrap)


def test_every_process_exits_with_0_after_sigterm(cluster):
    cluster.stop()
