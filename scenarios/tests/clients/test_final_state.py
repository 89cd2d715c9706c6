"""The default check finds the classic bugs in the final state, and passes the same services without them."""

import json
import os
import subprocess
import sys

import pytest
from trials import PROGRAMS, long, shop_path, trial

CLASSIC = [sys.executable, PROGRAMS / "classic.py"]
AT_COMMIT = 'on = { event = "request", api = "OffsetCommit", nth = 3 }'
STEPS = {
    "calm": [],
    "lost-commit": [
        f'{AT_COMMIT}\ndrop-request = {{ api = "OffsetCommit", node = "event-node" }}',
        f'{AT_COMMIT}\nkill-command = {{ down = "1s" }}',
    ],
    "kill": ['on = { event = "response", api = "OffsetCommit" }\nkill-command = { down = "1s" }'],
    "refusal": ['on = { event = "request", api = "Produce", nth = 3 }\nrefuse-requests = { api = "Produce", error = "UNKNOWN_SERVER_ERROR" }'],
}
# The third record is the last of its key, so a late repeat of it changes no order.
STEPS["early-refusal"] = [STEPS["refusal"][0].replace("nth = 3", "nth = 2")]
TOKENS = [f"MADEUP2{n}abcdefghijkl" for n in range(6)]
URL = "http://localhost:8080/orders"


def payments(identifier):
    values = [{"id": identifier(n), "account": f"account-{n % 3}", "cents": 100 + 2 * n} for n in range(9)]
    return "".join(json.dumps({"topic": "in", "key": value["account"], "value": value}) + "\n" for value in values)


INPUTS = {
    "payments": payments(lambda n: f"payment-{n}"),
    "odd-ids": payments(lambda n: f"Bäcker's {n}X"),
    "request": f'{{\n  "url": "{URL}",\n  "value": {{"order": {{id}}}}\n}}\n',
    "anonymous": json.dumps({"url": URL, "value": {"product": "tea"}}),
    "secrets": json.dumps({
        "url": f"{URL}/{TOKENS[4]}?api_key={TOKENS[0]}&code={TOKENS[3]}",
        "headers": {"X-Api-Key": TOKENS[1], "Authorization": f"Bearer {TOKENS[2]}"},
        "value": {"order": "o-{id}", "login": {"proof": TOKENS[5]}},
    }),
}


@pytest.fixture(scope="module")
def folder(folder):
    for name, steps in STEPS.items():
        text = f'name = "{name}"\ncluster = {{ brokers = 1, controllers = 0 }}\n'
        (folder / f"{name}.toml").write_text(text + "".join(f"[[step]]\n{step}\n" for step in steps))
    for name, text in INPUTS.items():
        (folder / f"{name}.jsonl").write_text(text)
    return folder


def run(folder, scenario, given, *args, **variables):
    count = [] if "topic" in INPUTS[given] else ["--records", 8]
    code, report, _ = trial(folder, "run", f"{scenario}.toml", "--seed", 1, "--input", f"{given}.jsonl", *count, *args, **variables)
    return code, report


def service(name, *words):
    return f"service.{name} = {{ command = {json.dumps([*map(str, CLASSIC), *words])}, after = ['cache'] }}\n"


@pytest.mark.parametrize(("scenario", "given", "name", "bug", "phrase"), [
    ("lost-commit", "payments", "ledger", "double", "table sums differs from a run without faults: account-"),
    long("early-refusal", "payments", "tracker", "later", "topic steps differs from a run without faults"),
    long("refusal", "payments", "retry", "drops", "missing from topic invoices"),
    ("refusal", "request", "api", "dual-write", "1 request that was not accepted is in table orders, but missing from topic orders"),
    long("refusal", "request", "api", "stays-broken", "accepts no new request after the faults"),
    long("refusal", "request", "api", "stays-invalid", "the response had the status 400"),
    long("refusal", "anonymous", "api", "forgetful", "is in table orders, but missing from topic orders"),
    long("refusal", "anonymous", "api", "dual-write", "orders differs from a run without faults"),
])
def test_a_bug_fails_and_the_same_service_without_it_passes(folder, scenario, given, name, bug, phrase):
    command = ["--topic", "retry", "--", *CLASSIC, name]
    code, report = run(folder, scenario, given, *command, bug)
    assert code == 10 and phrase in report["failure"].lower(), report["reasons"]
    code, report = run(folder, scenario, given, *command)
    assert code == 0, report["reasons"]


@pytest.mark.parametrize(("how", "given", "phrase"), [
    long("row", "odd-ids", "missing from table orders"),
    long("only-large", "payments", "missing from table orders"),
    long("sum", "payments", "revenue has cents"),
    long("working-folder", "payments", "missing from table orders"),
    ("file", "payments", "missing from file orders.csv"),
])
def test_a_loss_shows_in_each_kind_of_destination(folder, how, given, phrase):
    code, report = run(folder, "kill", given, "--", *CLASSIC, "shop", "late", HOW=how)
    assert code == 10 and phrase in report["failure"], report["reasons"]


@pytest.mark.parametrize(("bug", "wanted"), [("late", 10), long("none", 0)])
def test_redis_is_recognized_by_its_protocol(folder, bug, wanted):
    (folder / "start-cache").write_text("exec redis-server --dir $KAFKA_TRIAL_DIR --protected-mode no")
    (folder / "redis.toml").write_text("service.cache = { command = 'exec sh start-cache', port = 6379 }\n" + service("shop", "shop", bug))
    code, report = run(folder, "kill", "payments", "--system", "redis.toml", HOW="redis")
    assert code == wanted and "key order:* in cache" in json.dumps(report), report["reasons"]


@pytest.mark.long
@pytest.mark.parametrize(("bug", "wanted"), [("late", 10), ("none", 0)])
def test_a_partitioned_table_of_postgresql_is_one_destination(folder, bug, wanted):
    parts = "".join(f"; create table orders_{n} partition of orders for values with (modulus 2, remainder {n})" for n in (0, 1))
    (folder / "postgres.toml").write_text(f"""
[service.cache]
setup = "initdb -A trust --no-sync -D $KAFKA_TRIAL_DIR/db"
command = "postgres -D $KAFKA_TRIAL_DIR/db -k $KAFKA_TRIAL_DIR"
port = 5432
[service.shop]
setup = "psql -h cache -d postgres -c 'create table orders (id text primary key) partition by hash (id){parts}'"
command = {json.dumps([*map(str, CLASSIC), "shop", bug])}
after = ["cache"]
""")
    code, report = run(folder, "kill", "payments", "--system", "postgres.toml", HOW="postgres", PATH=shop_path())
    assert code == wanted and "table orders " in json.dumps(report).replace('"', " "), report["reasons"]


@pytest.mark.long
@pytest.mark.parametrize(("dump", "wanted", "phrase"), [
    ("cat $KAFKA_TRIAL_DIR/data 2>/dev/null || true", 10, "the dump of cache"),
    ("echo no such table >&2; exit 3", 11, "its dump failed with exit code 3 (no such table)"),
])
def test_a_service_can_name_a_command_that_dumps_it(folder, dump, wanted, phrase):
    server = (
        "import os, socket\nserver = socket.create_server(('', 6379))\nwhile client := server.accept()[0]:\n"
        " with open(os.environ['KAFKA_TRIAL_DIR'] + '/data', 'ab') as file: file.write(client.recv(99))\n client.send(b'+OK\\r\\n')"
    )
    cache = f"service.cache = {{ command = {json.dumps([sys.executable, '-c', server])}, port = 6379, dump = {json.dumps(dump)} }}\n"
    (folder / "dump.toml").write_text(cache + service("shop", "shop", "late"))
    code, report = run(folder, "kill", "payments", "--system", "dump.toml", HOW="redis")
    assert code == wanted and phrase in json.dumps(report), report["reasons"]


@pytest.mark.parametrize(("check", "wanted"), [
    ("true", 11),
    long('test "$(sqlite3 $KAFKA_TRIAL_DIR/shop.db "select count(*) from orders")" = "$(wc -l < $KAFKA_TRIAL_INPUT)"', 0),
    long('test "$(sqlite3 $KAFKA_TRIAL_DIR/shop.db "select count(*) from orders")" = "$(kcat -b localhost -Ceq -t in | wc -l)"', 0),
])
def test_a_hunt_passes_only_with_a_check_that_notices_a_withheld_input(folder, check, wanted):
    hunt = ["hunt", "calm.toml", "--runs", 1, "--no-kills", "--no-shrink", "--input", "payments.jsonl", "--check", check]
    code, report, _ = trial(folder, *hunt, "--", *CLASSIC, "ledger")
    assert code == wanted and ("--waive losses" in json.dumps(report)) == (wanted == 11), report["requirements"]


def test_the_credentials_of_an_input_stay_out_of_the_folder_and_a_replay_asks_for_them(folder):
    api = ["--", *CLASSIC, "api"]
    code, report = run(folder, "calm", "secrets", "--out", "kept", *api)
    stored = b"".join(file.read_bytes() for file in (folder / "kept").iterdir() if file.is_file())
    assert code == 0 and not any(token.encode() in stored for token in TOKENS), report["reasons"]

    replay = [os.environ["TRIAL"], "replay", "kept"]
    done = subprocess.run([*replay, *api], cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 2 and "line 1 of the file of --input" in done.stderr, done.stderr
    done = subprocess.run([*replay, "--input", "secrets.jsonl", *api], cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
