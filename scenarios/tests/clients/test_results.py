"""The default check with HTTP requests, endpoints, new partitions and stores that it cannot read."""

import json
import os
import shlex
import shutil
import subprocess
import sys

import pytest
from trials import EXAMPLES, PROGRAMS, shop_path, trial

SAME = "had the same results as without faults,"
ORDERS = [sys.executable, PROGRAMS / "orders.py"]
AT_THIRD_WRITE = 'on = { event = "request", api = "Produce", nth = 3 }'
AT_THIRD_COMMIT = 'on = { event = "request", api = "OffsetCommit", nth = 3 }'
STEPS = {
    "calm": [],
    "refusal": [f'{AT_THIRD_WRITE}\nrefuse-requests = {{ api = "Produce", error = "UNKNOWN_SERVER_ERROR" }}'],
    "lost-commit": [
        f'{AT_THIRD_COMMIT}\ndrop-request = {{ api = "OffsetCommit", node = "event-node" }}',
        f'{AT_THIRD_COMMIT}\nkill-command = {{ down = "50s" }}',
    ],
    "early-kill": ['on = { event = "response", api = "OffsetCommit" }\nkill-command = { down = "20s" }'],
    "more-partitions": ['at = "1500ms"\nadd-partitions = { topic = "in", count = 2 }'],
    "blackout": ['at = "4s"\npower-off-command = { down = "5s" }'],
    "unavailable": [
        'on = { event = "message", from = "notify", to = "api", nth = 3 }\nbreak-connection = { how = "http-503" }'
    ],
}


@pytest.fixture(scope="module")
def folder(folder):
    for name, steps in STEPS.items():
        text = f'name = "{name}"\ndefaults = "short"\n' + "".join(f"[[step]]\n{step}\n" for step in steps)
        (folder / f"{name}.toml").write_text(text)
    (folder / "request.jsonl").write_text('{"url": "http://localhost:8080/orders", "value": {"order": {id}}}\n')
    (folder / "orders.txt").write_text("".join(json.dumps({"order": f"order-{n}"}) + "\n" for n in range(1, 9)))
    return folder


def run(folder, scenario, *args, **variables):
    code, report, _ = trial(folder, "run", f"{scenario}.toml", "--seed", 1, *args, **variables)
    return code, report, json.dumps(report)


def test_an_accepted_request_that_misses_a_topic_is_lost_and_a_refused_one_is_not(folder):
    api = ["--input", "request.jsonl", "--records", 8, "--", *ORDERS, "api"]
    code, report, _ = run(folder, "refusal", *api, "careless")
    assert code == 10, report["reasons"]
    assert "1 of 8 accepted inputs is in table orders, but missing from topic events" in report["failure"]
    _, again, _ = trial(folder, *shlex.split(report["reproduce"])[1:])
    assert again["fingerprint"] == report["fingerprint"]

    code, _, text = run(folder, "refusal", *api, "careful")
    assert code == 0 and f"7 accepted inputs {SAME} in table orders and topic events" in text


def test_a_check_of_the_user_gets_the_accepted_requests(folder):
    check = ["--check", 'test "$(wc -l < "$KAFKA_TRIAL_INPUT")" = 7']
    code, report, _ = run(folder, "refusal", "--input", "request.jsonl", "--records", 8, *check, "--", *ORDERS, "api", "careful")
    assert code == 0, report["failure"]


def test_a_service_that_accepts_no_request_gets_no_verdict(folder):
    (folder / "empty.jsonl").write_text('{"url": "http://localhost:8080/orders/{id}"}')
    code, _, text = run(folder, "calm", "--input", "empty.jsonl", "--records", 2, "--", *ORDERS, "api", "careful")
    assert code == 11 and "no request was accepted: the response had the status 422" in text


def test_records_go_to_the_subscribed_topic_and_a_repeated_row_fails(folder):
    code, report, _ = run(folder, "lost-commit", "--input", "orders.txt", "--", *ORDERS, "sink", "careless")
    assert code == 10 and "1 of 8 accepted inputs is in table orders more often" in report["failure"]
    assert "--feed in" in report["reproduce"]

    code, report, _ = run(folder, "lost-commit", "--input", "orders.txt", "--feed", "in", "--", *ORDERS, "sink", "careful")
    assert code == 0, report["failure"]


@pytest.mark.parametrize(("mode", "wanted", "phrase"), [
    ("careless", 10, "1 of 8 accepted inputs is missing from the requests to api"),
    ("careful", 0, f"8 accepted inputs {SAME} in the requests to api, table orders and topic events"),
])
def test_a_status_of_503_is_no_success(folder, mode, wanted, phrase):
    (folder / "notify.toml").write_text(
        f'service.api = {{ command = {json.dumps([*map(str, ORDERS), "api", "careful"])}, port = 8080 }}\n'
        f'service.notify = {{ command = {json.dumps([*map(str, ORDERS), "notify", mode])}, after = ["api"] }}\n'
    )
    code, _, text = run(folder, "unavailable", "--input", "orders.txt", "--feed", "in", "--system", "notify.toml")
    assert code == wanted and phrase in text, text[:2000]


@pytest.mark.parametrize("scenario", ["early-kill", "more-partitions"])
def test_a_partition_without_a_commit_has_no_offset(folder, scenario):
    sink = ["--input", "orders.txt", "--feed", "in", "--rate", "1/s", "--", *ORDERS, "sink", "careful"]
    code, report, _ = run(folder, scenario, *sink, OFFSET_RESET="latest")
    assert code == 10 and "missing from table orders" in report["failure"], report["failure"]
    assert ("skipped the first records of in-" in json.dumps(report)) == (scenario == "more-partitions")
    code, report, _ = run(folder, scenario, *sink)
    assert code == 0, report["failure"]


@pytest.mark.long
def test_a_hunt_adds_partitions(folder):
    hunt = ["hunt", "--runs", 16, "--shard", "15/16", "--no-shrink", "--input", "orders.txt", "--feed", "in"]
    code, report, _ = trial(folder, *hunt, "--", *ORDERS, "sink", "careful", OFFSET_RESET="latest")
    assert code == 10 and "an operator adds partitions to in" in json.dumps(report), report


def test_a_consumer_that_notices_new_partitions_late_passes_with_a_stall(folder):
    sink = ["--input", "orders.txt", "--feed", "in", "--rate", "1/s", "--", *ORDERS, "sink", "careful"]
    code, report, text = run(folder, "more-partitions", *sink, REFRESH_MS="100000")
    assert code == 0 and "stood still for" in text, report["failure"]
    assert [slow["what"] for slow in report["slow"]] == ["a stall of the application"]


def test_a_power_loss_tears_no_byte_code_because_none_is_written(folder):
    (folder / "tables.py").write_text("A = 'a' * 4000\n")
    script = "import os, runpy, sys, tables; sys.argv.pop(0); assert not os.path.exists(tables.__spec__.cached)"
    command = [sys.executable, "-c", script + "; runpy.run_path(sys.argv[0])", ORDERS[1], "sink", "careful"]
    code, report, _ = run(folder, "blackout", "--input", "orders.txt", "--feed", "in", "--rate", "1/s", "--", *command)
    assert code == 0, report["failure"]


def test_the_tables_of_postgresql_are_read(folder):
    shutil.copytree(EXAMPLES / "shop", folder / "shop")
    system = folder / "shop" / "shop.toml"
    system.write_text(system.read_text().split("[check]")[0])
    (folder / "ids.txt").write_text("".join(f'{{"id": {7310001 + n}}}\n' for n in range(6)))
    code, _, text = run(folder, "calm", "--input", "ids.txt", "--feed", "orders", "--system", system, PATH=shop_path())
    assert code == 0 and f"{SAME} in the requests to api, table accounts" in text, text[:2000]


def test_a_store_that_cannot_be_read_needs_a_waiver_which_the_system_file_can_hold(folder):
    cache = "import socket; server = socket.create_server(('', 6379))\nwhile True: server.accept()[0].recv(9)"
    sink = "exec 3<>/dev/tcp/cache/6379; echo SET a 1 >&3; exec " + shlex.join([*map(str, ORDERS), "sink", "careful"])
    services = (
        f'service.cache = {{ command = {json.dumps([sys.executable, "-c", cache])}, port = 6379 }}\n'
        f'service.sink = {{ command = {json.dumps(["bash", "-c", sink])}, after = ["cache"] }}\n'
    )
    flags = ["--input", "orders.txt", "--feed", "in", "--system", "cache.toml"]
    (folder / "cache.toml").write_text(services)
    code, report, _ = run(folder, "calm", *flags)
    assert code == 11 and report["reasons"][0].endswith("add --waive store:cache"), report["reasons"]

    # The search goes on without the waiver.
    code, report, _ = trial(folder, "hunt", "--runs", 2, "--no-shrink", *flags)
    assert (code, report["runs"]) == (11, 3) and "--waive store:cache" in json.dumps(report["requirements"])

    (folder / "cache.toml").write_text(services + 'flags.waive = ["store:cache"]\n')
    code, _, text = run(folder, "calm", *flags)
    assert code == 0 and f"8 accepted inputs {SAME} in table orders" in text, text[:2000]


@pytest.mark.parametrize(("line", "why"), [
    ('{"url": "http://api:8080/{id}"}', "nothing in the simulation has the address api:8080"),
    ("order-1", "the application asked for no topic"),
])
def test_an_input_that_cannot_be_delivered_is_refused(folder, line, why):
    (folder / "bad.jsonl").write_text(line)
    command = [os.environ["TRIAL"], "hunt", "--input", "bad.jsonl", "--", "true"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 2 and why in done.stderr, done.stderr
