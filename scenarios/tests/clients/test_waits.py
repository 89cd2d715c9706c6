"""The waits of a real consumer, and experiments on their causes."""

import sys

from trials import PROGRAMS, trial

KILL = '{ at = "20s", kill-command = { down = "1s" } }'
PAUSE = '{ at = "22s", pause = { node = "controller-1", for = "1s" } }'


def run(folder, steps, session_ms):
    """Returns the exit code, and the entries about a time without a consumer."""
    (folder / "member.toml").write_text(f"""
        name = "member"
        defaults = "short"
        topic = [{{ name = "orders" }}]
        step = [{", ".join(steps)}]
        expect.at-most.without-consumer = "10s"
    """)
    program = [sys.executable, PROGRAMS / "quiet_member.py", session_ms]
    code, report, _ = trial(folder, "run", "member.toml", "--seed", 1, "--no-files", "--", *program)
    return code, [entry for entry in report["account"]["entries"] if entry["kind"] == "without_consumer_ms"]


def test_a_quiet_member_has_its_partition_until_it_leaves(folder):
    assert run(folder, ['{ at = "40s", restart-command = { down = "1s" } }'], 20_000)[0] == 0


def test_the_wait_after_a_kill_depends_on_the_fault_and_the_timer_that_its_chain_names(folder):
    code, [wait] = run(folder, [KILL, PAUSE], 20_000)
    blamed = {link["step"] for link in wait["why"] if "step" in link}
    assert (code, blamed, wait["why"][0]["timer"]) == (10, {0}, "session.timeout.ms"), wait

    assert run(folder, [PAUSE], 20_000) == (0, [])
    code, [shorter] = run(folder, [KILL, PAUSE], 8_000)
    assert code == 0 and shorter["amount"] < wait["amount"] - 10_000


def test_a_member_that_is_cut_off_is_not_said_to_be_down(folder):
    _, [wait] = run(folder, ['{ at = "5s", isolate-command = { for = "11s" } }'], 10_000)
    assert {link["claim"]["state"] for link in wait["why"] if "state" in link.get("claim", {})} == {"isolated"}, wait
