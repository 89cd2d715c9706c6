"""Correct services with the habits of real ones. The default check must not raise a false alarm for any of them."""

import json
import sys

import pytest
from trials import PROGRAMS, long, rate, shop_path, trial

CORRECT = PROGRAMS / "correct"


def command(data, module, name):
    return ["--input", CORRECT / f"{data}.jsonl", "--", sys.executable, CORRECT / f"{module}.py", name]


def system(data, name):
    return ["--input", CORRECT / f"{data}.jsonl", "--system", CORRECT / f"{name}.toml"]


SERVICES = {
    "audit": command("orders-by-id", "sqlite_consumers", "audit"),
    "attempts": command("orders-by-id", "sqlite_consumers", "attempts"),
    "profiles": command("profiles", "sqlite_consumers", "profiles"),
    "balances": command("orders-by-customer", "sqlite_consumers", "balances"),
    "invoices": command("orders-by-customer", "sqlite_consumers", "invoices"),
    "offsets": command("orders-by-customer", "sqlite_consumers", "offsets"),
    "reviews": command("orders-by-id", "sqlite_consumers", "reviews"),
    "router": command("orders-by-customer", "forwarders", "router"),
    "receipts": command("orders-by-id", "forwarders", "receipts"),
    "transactions": command("orders-by-customer", "forwarders", "transactions"),
    "exporter": system("orders-by-id", "exporter"),
    "ledger": system("orders-by-customer", "ledger"),
    "leaderboard": system("orders-by-customer", "leaderboard"),
    "directory": system("profiles", "directory"),
    "taxes": system("orders-by-id", "taxes"),
    "payments": command("payments", "apis", "payments"),
    "carts": command("carts", "apis", "carts"),
    "ingest": command("events", "apis", "ingest"),
    "signups": system("signups", "signups"),
    "bookings": system("bookings", "bookings"),
}
# The one waiver that a service needs, by the name of the service.
WAIVERS = {"audit": "retries:table:audit", "attempts": "retries:table:shipments", "reviews": "retries:table:workers"}
CHEAP = {"profiles", "balances", "offsets"}
KILL = 'kill-command = { down = "1s" }'


def lose(api, nth):
    """The steps that drop a request and kill its sender."""
    trigger = f'on = {{ event = "request", api = "{api}", nth = {nth} }}'
    return [f'{trigger}\ndrop-request = {{ api = "{api}", node = "event-node" }}', f"{trigger}\n{KILL}"]


# The faults of the services that send no OffsetCommit.
STEPS = {
    "transactions": lose("TxnOffsetCommit", 5),
    "payments": lose("Produce", 3),
    "ingest": lose("Produce", 3),
    "bookings": lose("Produce", 3),
    "carts": [f'at = "5s"\n{KILL}'],
    # The response is lost, so the request is repeated and gets a 409.
    "signups": ['on = { event = "message", from = "accounts", to = "signups", nth = 5 }\ncut-connection = {}'],
}


def waiver(name):
    return ["--waive", WAIVERS[name]] if name in WAIVERS else []


@pytest.mark.parametrize("name", [name if name in CHEAP else long(name) for name in SERVICES])
def test_a_correct_service_passes_after_a_fault(tmp_path, name):
    steps = "".join(f"[[step]]\n{step}\n" for step in STEPS.get(name, lose("OffsetCommit", 5)))
    (tmp_path / "faults.toml").write_text(f'name = "faults"\ncluster = {{ brokers = 1, controllers = 0 }}\n{steps}')
    run = ["run", "faults.toml", "--seed", 1, "--restarts", 5]

    code, report, _ = trial(tmp_path, *run, *SERVICES[name], PATH=shop_path())
    # This fault does not make `attempts` count a second attempt.
    if name in WAIVERS and name != "attempts":
        assert code == 11 and f"--waive {WAIVERS[name]}" in json.dumps(report["reasons"]), report
        code, report, _ = trial(tmp_path, *run, *waiver(name), *SERVICES[name], PATH=shop_path())
    assert code == 0, (report.get("failure"), report.get("reasons"))


@pytest.mark.parametrize("name", [rate(name) for name in SERVICES])
def test_a_correct_service_passes_a_hunt(tmp_path, name):
    code, report, _ = trial(tmp_path, "hunt", "--runs", 20, *waiver(name), *SERVICES[name], PATH=shop_path())
    assert code == 0, report
