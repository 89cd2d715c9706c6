"""Ordinary services get a true verdict. Most faulty cases stand next to their correct twins."""

import json
import os
import shlex
import subprocess
import sys

import pytest
from trials import NEWEST, PROGRAMS, long, trial

SERVICE = shlex.join([sys.executable, str(PROGRAMS / "service.py")])
COPIES = "--copies in:out --expect at-least-once"
PLAIN, JSON = f"{COPIES} --records 30", f"{COPIES} --input-format json --input"
ONCE = "--copies in:out --expect exactly-once --records 30"
LOST, ALL = "The application lost records", "out has 30 of 30 keys of in"


def scenario(event, api, action):
    return f'name = "one"\ndefaults = "short"\nrun.duration = "200s"\n[[step]]\non = {{ event = "{event}", api = "{api}" }}\n{action}\n'


def refusal(api, error, fields=""):
    return scenario("request", api, f'refuse-requests = {{ api = "{api}", error = "{error}"{fields} }}')


def lines(*records):
    return "\n".join(map(json.dumps, records))


def service(name, habits):
    return f'[service.{name}]\ncommand = "{SERVICE} {habits}"\n'


FILES = {
    "calm.toml": 'name = "calm"',
    "lonely.toml": scenario("request", "Produce", 'partition = { groups = [["event-node"], ["rest"]], for = "20s" }'),
    "kill.toml": scenario("response", "OffsetCommit", 'kill-command = { down = "10s" }'),
    "early-kill.toml": scenario("response", "Produce", 'kill-command = { down = "10s" }'),
    "kill-in-transaction.toml": scenario("response", "TxnOffsetCommit", 'kill-command = { down = "50s" }'),
    "refusals.toml": refusal("Produce", "NOT_ENOUGH_REPLICAS", ', times = 1000, for = "100s"'),
    "before.toml": refusal("Produce", "REQUEST_TIMED_OUT"),
    "after.toml": refusal("Produce", "REQUEST_TIMED_OUT", ", after-effect = true"),
    "no-offsets.toml": refusal("OffsetFetch", "NOT_COORDINATOR"),
    "framed.jsonl": lines({"key": "a", "value_base64": "AAAAAAE=", "headers": [{"key": "id", "value_base64": "/w=="}]}),
    "keyless.jsonl": lines({"value": "four", "partition": 4}, {"value": "five"}, {"topic": "other", "value": None}),
    "orders.jsonl": lines(*({"value": f"order {number}"} for number in range(1, 6))),
    "named.toml": 'kafka.addresses = ["kafka:29092"]\n' + service("app", "bootstrap.servers=kafka:29092"),
    "chain.toml": service("app", "") + service("load", "generates") + "once = true",
    "leaky-chain.toml": service("app", "skips") + service("load", "generates") + "once = true",
    "dated.toml": f'''[service.app]
setup = "mkdir $KAFKA_TRIAL_DIR/$(date +%F)"
command = "cd $KAFKA_TRIAL_DIR/$(date +%F) && exec {SERVICE}"
[check]
command = "ls -d $KAFKA_TRIAL_DIR/20* | xargs basename"''',
}

# The arguments of `trial run`, the habits of the service, the failed checks, and phrases of the report.
RUNS = [
    (f"lonely.toml {PLAIN} --rate 2/s", "acks=1", ["copies-complete", "lost-write", "unseen"], ["requests show acks=1"]),
    (f"lonely.toml {PLAIN} --rate 2/s", "", [], [ALL]),
    (f"calm.toml {PLAIN}", "auto.offset.reset=latest", [], [ALL]),
    (f"kill.toml {PLAIN} --rate 2/s", "new-group", ["copies-complete"], [LOST]),
    long(f"early-kill.toml {PLAIN} --rate 5/s --never-commits shop", "never-commits", ["copies-complete"], [LOST]),
    (f"refusals.toml {PLAIN}", "retry.backoff.ms=120000 retry.backoff.max.ms=120000", [], [ALL]),
    (f"kill-in-transaction.toml {ONCE}", "transactional.id=shop", [], [f"{ALL}, each once"]),
    (f"before.toml {ONCE}", "", [], ["each once"]),
    (f"after.toml {ONCE}", "", ["copies-once"], ["enable.idempotence=false"]),
    (f"after.toml {ONCE}", "enable.idempotence=true", [], ["each once"]),
    (f"calm.toml {PLAIN}", "crashes", ["command"], ["failed with exit code 3"]),
    (f"calm.toml {PLAIN} --time-limit 40s", "stalls-once", ["command"],
     ["hung", "went on only after one more start", "committed to 0 of 10", "last request", "4 times: ERROR no conn"]),
    long(f"calm.toml {PLAIN} --time-limit 40s --topic in:1", "stalls", ["command"], ["hung", "One more start did not help"]),
    (f"no-offsets.toml {PLAIN} --time-limit 10s", "", ["command"], ["last OffsetFetch got NOT_COORDINATOR"]),
    (f"calm.toml {JSON} framed.jsonl", "framed", [], ["1 of 1 key"]),
    long(f"calm.toml {COPIES} --input framed.jsonl", "framed", ["copies-complete"], [LOST, "Missing header"]),
    (f"calm.toml {JSON} keyless.jsonl", "", [], ["2 of 2 records"]),
    (f"calm.toml {JSON} keyless.jsonl", "skips", ["copies-complete"], [f"{LOST}: out lacks 1 of 2 records"]),
    (f"calm.toml {JSON} orders.jsonl", "drops-keys", [], ["5 of 5 records"]),
    (f"calm.toml {COPIES} --input orders.jsonl", "drops-keys", ["copies-complete"],
     ["Topic out lacks 5 of 5 keys of in. Its clients wrote only records without a key"]),
    (f"calm.toml {PLAIN} --system named.toml", None, [], [ALL]),
    (f"calm.toml {PLAIN} --system dated.toml", None, [], ["2026-01-01"]),
    (f"calm.toml {PLAIN} --system dated.toml --date 2031-05-06T00:00", None, [], ["passed: 2031-05-06"]),
    (f"calm.toml {COPIES} --records 0 --system chain.toml", None, [], ["10 of 10 keys"]),
    (f"calm.toml {COPIES} --records 0 --system leaky-chain.toml", None, ["copies-complete"], [LOST, "key-5"]),
    (f"calm.toml {JSON} orders.jsonl --topic out:1 -- {sys.executable} {PROGRAMS / 'same_sequence.py'}", None,
     ["copies-complete", "lost-write"], ["sent them with the sequence numbers of other records"]),
    long(f"kill-in-transaction.toml --kafka {NEWEST} {ONCE}", "transactional.id=shop", [], [f"{ALL}, each once"]),
    long(f"calm.toml --kafka {NEWEST} {PLAIN}", "skips", ["copies-complete"], [f"{LOST}: out lacks 1 of 30"]),
]


@pytest.fixture(scope="module")
def folder(folder):
    for name, text in FILES.items():
        (folder / name).write_text(text)
    return folder


@pytest.mark.parametrize(("arguments", "habits", "checks", "phrases"), RUNS)
def test_a_run_has_the_right_verdict_and_evidence(folder, tmp_path, arguments, habits, checks, phrases):
    command = "" if habits is None else f" -- {SERVICE} {habits}"
    code, report, _ = trial(folder, "run", "--seed", 1, "--out", tmp_path / "run", *shlex.split(arguments + command))

    text = (tmp_path / "run" / "report.txt").read_text().partition("\nWhat happened")[0]
    failed = list(dict.fromkeys(violation["check"] for violation in report["violations"]))
    assert (code, failed) == (10 if checks else 0, checks), text
    assert [phrase for phrase in phrases if phrase not in " ".join(text.split())] == [], text


def test_a_group_that_never_commits_makes_a_restart_inconclusive(folder):
    arguments = f"run early-kill.toml --seed 1 {PLAIN} --rate 5/s -- {SERVICE} never-commits"
    code, report, _ = trial(folder, *shlex.split(arguments))
    assert code == 11 and "add --never-commits shop" in report["reasons"][0]


def hunt(folder, flags, habits):
    return trial(folder, *shlex.split(f"hunt --fail-fast --tries 1 {flags} {PLAIN} -- {SERVICE} {habits}"))


@pytest.mark.parametrize(("flags", "habits", "phrase"), [
    ("--runs 3", "acks=1", "acks=1"),
    long("--runs 8", "buffers", "the command is killed"),
    long("--runs 8", "never-commits", LOST),
    long("--runs 2", "needs-backlog", "without any fault, once the input came over time"),
    long(f"--runs 3 --kafka {NEWEST}", "acks=1", "acks=1"),
])
def test_a_short_hunt_finds_what_needs_traffic_and_its_line_repeats_the_run(folder, flags, habits, phrase):
    code, found, _ = hunt(folder, flags, habits)
    assert (code, [failure["check"] for failure in found["failures"]]) == (10, ["copies-complete"]), found["failures"]
    witness = found["failures"][0]["witness"]
    assert phrase in f"{witness['why']} {witness.get('faults', '')}" and "--rate" in witness["reproduce"], witness

    code, again, _ = trial(folder, *shlex.split(witness["reproduce"])[1:])
    assert (code, again["fingerprint"]) == (10, witness["fingerprint"])


def test_a_pass_names_the_faults_that_never_met_work(folder):
    code, found, _ = hunt(folder, "--runs 3", "")
    assert code == 0, found["failures"]
    assert {"partition", "drop-response", "power-off-command"} & {*found["faults_never_at_work"]} == {"power-off-command"}


def test_a_line_that_cannot_be_read_is_refused_before_the_run(folder):
    (folder / "cut.jsonl").write_text('{"value": 1}\n{"value": ')
    command = [os.environ["TRIAL"], *f"run calm.toml {JSON} cut.jsonl -- true".split()]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (14, "trial: cut.jsonl: line 2: its JSON is cut off\n")
