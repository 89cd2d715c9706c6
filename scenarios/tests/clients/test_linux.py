"""Programs that we did not write judge the simulated Linux: the tests of CPython, and PostgreSQL."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

import pytest
from trials import PROGRAMS, long, rate, trial

MODULES = [
    "test_subprocess", "test_signal", "test_socket", "test_os", "test_posix", "test_select", "test_epoll", "test_fcntl", "test_mmap",
    "test_threading", "test_time", "test_shutil", "test_asyncio.test_streams", "test_asyncio.test_subprocess",
    "test_asyncio.test_sock_lowlevel",
]
# The tests that need something which the manual lists as different, absent or refused.
LISTED = {
    "the only users and groups are root and guest": r"\.test_(extra_groups|group)$",
    "the limit of processes is not that of setrlimit": "test_preexec_fork_failure",
    "timers of CPU time are refused": "test_itimer_(prof|virtual)",
    "the name of the host is not that of the loopback interface": "testHostnameRes",
    "nothing is a terminal": "test_openpty",
    "the parent of the first process is outside the guest": "test_get_and_set_scheduler_and_param",
    "other commands of fcntl are refused": "test_fcntl_64_bit",
    "a listener of TCP ignores its backlog": "test_sock_client_connect_racing",
    "a thread is preempted only after 3 s, and a fast CPU ends the loop sooner": "test_can_interrupt_tight_loops",
}
# Whether the tests of these protocols pass natively depends on the machine's kernel.
ABSENT = re.compile("ipv6|udp6|udplite|dual.?stack", re.IGNORECASE)


def outcomes(output):
    return dict(re.findall(r"^OUTCOME\t(.*?)\t(.*)$", output, re.MULTILINE))


def run_module(module):
    """Returns the outcomes on Linux and as a guest. Debian's Python is one that a user without root can read."""
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        folder = pathlib.Path(name)
        folder.chmod(0o777)
        shutil.copy(PROGRAMS / "cpython_suite.py", folder)
        (folder / "calm.toml").write_text('name = "calm"\n')
        command = ["env", "-i", "PATH=/usr/bin:/bin", "LANG=C.UTF-8", f"HOME={name}", "python3", "-B", "cpython_suite.py", module]
        # The tests of mmap write files of 6 GiB, and their holes count on the simulated disk.
        trial(folder, "run", "calm.toml", "--seed", 1, "--max-size", "16GiB", "--out", "out", "--", *command)

        user = {"user": 65534, "group": 65534, "extra_groups": []} if os.getuid() == 0 else {}
        native = subprocess.run(command, cwd=folder, capture_output=True, stdin=subprocess.DEVNULL, check=False, **user)
        return [outcomes(output.decode(errors="replace")) for output in (native.stdout, (folder / "out/command.log").read_bytes())]


@pytest.mark.long
def test_the_tests_of_cpython_pass_as_a_guest_unless_the_manual_says_why_not():
    with ThreadPoolExecutor(4) as pool:
        results = list(pool.map(run_module, MODULES))
    passed = {name: guest.get(name, "no outcome") for native, guest in results for name, how in native.items() if how == "passed"}
    only_natively = {name: how for name, how in passed.items() if how != "passed" and not ABSENT.search(name + how)}
    print(f"{len(only_natively)} of {len(passed)} tests pass only natively, apart from IPv6 and UDP-Lite")

    unlisted = [f"{name}: {how}" for name, how in only_natively.items() if not any(re.search(one, name) for one in LISTED.values())]
    assert not unlisted, "\n".join(unlisted)
    assert len(passed) > 1500 and len(only_natively) < len(passed) / 50


def rows_lost(folder, seed, *settings):
    """Returns the number of acknowledged rows that a later start lacked, and the fingerprint."""
    out = pathlib.Path(tempfile.mkdtemp(dir=folder.parent)) / "run"
    programs = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"))
    command = ["bash", PROGRAMS / "postgres_rows.sh", programs, *settings]
    code, report, _ = trial(folder, "run", PROGRAMS / "postgres_faults.toml", "--seed", seed, "--out", out, "--", *command)
    log = (out / "command.log").read_text()
    assert code == 0 and len(report["faults"]) == 4, log[-2000:]

    lost, acknowledged, starts = 0, 0, 0
    for word, count, highest in re.findall(r"^(found|committed) (\d+) ?(\d*)$", log, re.MULTILINE):
        if word == "found":
            lost, starts = lost + max(0, acknowledged - int(count)), starts + 1
            assert count == highest, "a row in the middle is gone"
        acknowledged = int(count)
    assert starts >= 3 and acknowledged == 600, log[-2000:]
    return lost, report["fingerprint"]


@pytest.mark.parametrize("seeds", [long(1), long(5), rate(50)])
def test_postgresql_keeps_each_committed_row_through_kills_and_power_losses(folder, seeds):
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        again, *runs = pool.map(lambda seed: rows_lost(folder, seed), [0, *range(seeds)])
    assert [lost for lost, _ in runs] == [0] * seeds
    assert again == runs[0]


def test_postgresql_without_synchronous_commit_loses_a_row(folder):
    assert any(rows_lost(folder, seed, "-c", "synchronous_commit=off")[0] for seed in range(10))
