"""`--kafka FILE` with franz-go's kfake, and with our broker as any other program."""

import io
import json
import os
import pathlib
import shlex
import subprocess
import tarfile

import pytest
from test_compose import add, save
from test_other_brokers import COPIES, GROUPS, RETRIES, build_kfake
from trials import EXAMPLES, long

DURABLE = "--folder $KAFKA_TRIAL_DIR"
RECORDS = """
name = "records"
topic = [{ name = "orders", partitions = 1 }]
workload = [{ produce = { topic = "orders", rate = "20/s" } }]
run.duration = "8s"
"""
# The controller is a dependency of the broker here.
SPLIT = """
[service.controller]
setup = "sed 's/NUMBER/1/; s/ROLE/controller/; s/LISTENER/CONTROLLER:/' node > $KAFKA_TRIAL_DIR/node; FORMAT"
command = "exec broker start -c $KAFKA_TRIAL_DIR/node"
port = 9092
[service.broker]
setup = "sed 's/NUMBER/2/; s/ROLE/broker/; s/LISTENER/PLAINTEXT:/' node > $KAFKA_TRIAL_DIR/node; FORMAT"
command = "exec broker start -c $KAFKA_TRIAL_DIR/node"
after = ["controller"]
[kafka]
brokers = ["broker:9092"]
""".replace("FORMAT", "broker format -t MkU3OEVBNTcwNTJENDM2Qg -c $KAFKA_TRIAL_DIR/node")
NODE = """
node.id=NUMBER
process.roles=ROLE
listeners=LISTENER//ROLE:9092
log.dirs=/kafka-trial/data/logs
controller.listener.names=CONTROLLER
controller.quorum.voters=1@controller:9092
"""


@pytest.fixture(scope="module")
def kfake(folder):
    return build_kfake(folder)


@pytest.fixture
def trial(tmp_path):
    """Runs `trial` with our broker in PATH, checks its exit code, and returns its output as one line."""
    path = f"{pathlib.Path(os.environ['BROKER']).parent}:{os.environ['PATH']}"

    def run(words, code, **variables):
        command = [os.environ["TRIAL"], "--progress", "none", *shlex.split(words)]
        environment = {**os.environ, "PATH": path, **variables}
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, env=environment, check=False)
        assert done.returncode == code, done.stdout + done.stderr
        return " ".join((done.stdout + done.stderr).split())

    return run


def describe(folder, kfake, flags, keys=""):
    service = f'[service.node]\ncommand = "exec {kfake} --host node {flags}"\n'
    (folder / "broker.toml").write_text(f'{service}[kafka]\nbrokers = ["node:9092"]\n{keys}')


def write_scenario(folder, *steps):
    (folder / "records.toml").write_text(RECORDS + "".join(f"[[step]]\n{step}\n" for step in steps))


def test_verify_finds_a_loss_that_the_file_rules_out_and_shrinks_it_to_one_fault(trial, tmp_path, kfake):
    # Without a folder, kfake forgets everything in a crash.
    describe(tmp_path, kfake, "--without 11,22")
    text = trial("verify --kafka broker.toml --out found", 10)
    assert "Do not release this build" in text
    smallest = [file.read_text() for file in (tmp_path / "found").glob("*/smallest.toml")]
    assert smallest and all(file.count("[[step]]") == 1 for file in smallest), smallest


def test_shards_merge_only_if_the_broker_has_read_the_same_files(trial, tmp_path, kfake):
    def shard(index, out):
        trial(f"explore records.toml --runs 2 --shard {index}/2 --out {out} --kafka broker.toml", 0)

    describe(tmp_path, kfake, "")
    description = tmp_path / "broker.toml"
    description.write_text(description.read_text().replace('"exec ', '"test -e drop-records; exec '))
    write_scenario(tmp_path)
    shard(0, "first")
    shard(1, "same")
    trial("merge first same", 0)

    (tmp_path / "drop-records").touch()
    shard(1, "other")
    assert "drop-records" in trial("merge first other", 14)


def test_a_failure_names_its_guarantee_and_replays_only_with_the_file(trial, tmp_path, kfake):
    describe(tmp_path, kfake, f"{DURABLE} --drop-writes")
    write_scenario(tmp_path, 'at = "2s"\ncrash = { node = "leader(orders-0)", down = "1s" }')
    text = trial("run records.toml --seed 1 --kafka broker.toml --out run", 10)
    for part in ["This violates the guarantee", "node crashes", "is acknowledged", "node | 10.0.0.1:9092"]:
        assert part in text, text
    assert "Fix " not in text and "Known " not in text, text
    assert (tmp_path / "run" / "service-node.log").read_text().count(":9092") == 2

    assert "trial replay run --kafka broker.toml" in trial("replay run", 2)
    assert "This violates the guarantee" in trial("replay run --kafka broker.toml", 10, ANOTHER_SHELL="1")


def test_the_verdict_names_what_a_broker_lacks(trial, tmp_path, kfake):
    describe(tmp_path, kfake, "--release 2.3 --without 11,22", "survives.crash = 0")
    text = trial("run swarm --seed 1 --kafka broker.toml", 0)
    assert all(f"Not tested: {guarantee}" in text for guarantee in [RETRIES, GROUPS, COPIES]), text
    assert "the broker lacks JoinGroup" in trial("run zombie-member --kafka broker.toml", 14)
    assert "`survives` has power-loss = 0" in trial("run leader-crash --kafka broker.toml", 14)


def test_sequences_of_requests_find_a_difference_from_kafka_in_responses_alone(trial, tmp_path, kfake):
    text = 'name = "sequences"\nworkload = [{ request-sequences = { clients = 1 } }]\nrun.duration = "60s"\n'
    (tmp_path / "sequences.toml").write_text(text)
    trial(f"run sequences.toml --seed 1 --kafka {EXAMPLES}/brokers/three-nodes.toml", 0)
    describe(tmp_path, kfake, "")
    assert "after these requests" in trial("run sequences.toml --seed 1 --kafka broker.toml", 10)


def test_the_faults_of_a_dependency_take_effect(trial, tmp_path):
    (tmp_path / "broker.toml").write_text(SPLIT)
    (tmp_path / "node").write_text(NODE)
    write_scenario(
        tmp_path,
        'at = "1s"\nkill-command = { service = "controller", down = "1s" }',
        'at = "4s"\npause-command = { service = "controller", for = "1s" }',
        'at = "6s"\nshutdown = { node = "broker-1", down = "1s" }',
        'on = { event = "message", from = "broker", to = "controller" }\ncut-connection = {}',
    )
    trial("run records.toml --seed 1 --kafka broker.toml --out run", 0)
    faults = json.loads((tmp_path / "run" / "run.json").read_text())["faults"]
    assert len(faults) == 4 and all(any(fault["effects"].values()) for fault in faults), faults
    assert (tmp_path / "run" / "service-controller.log").read_text().count("is ready") == 2
    assert "has shut down" in (tmp_path / "run" / "service-broker.log").read_text()


def test_a_broker_that_exits_without_a_fault_fails(trial, tmp_path, kfake):
    write_scenario(tmp_path)
    command = f"test -e $KAFKA_TRIAL_DIR/again || {{ touch $KAFKA_TRIAL_DIR/again; timeout 16 {kfake} --host node {DURABLE}; exit 3; }}"
    service = f'[service.node]\ncommand = "{command}; exec {kfake} --host node {DURABLE}"\n'
    (tmp_path / "broker.toml").write_text(service + '[kafka]\nbrokers = ["node:9092"]')
    assert "no-node-failure" in trial("run records.toml --seed 1 --kafka broker.toml", 10)


@pytest.mark.parametrize("words", ["explore --swarm --runs 6", "run leader-crash --seed 1", long("verify")])
def test_our_broker_passes_as_any_other_program(trial, words):
    assert "PASS" in trial(f"{words} --kafka {EXAMPLES}/brokers/three-nodes.toml", 0)


@pytest.mark.parametrize(("expectation", "phrase"), [
    ('converges-within = "10ms"', "`converges-within` does not work with"),
    ('marks = ["leader-elected"]', "`marks` does not work with"),
    ('allowed = "none"', "`allowed` does not work with"),
])
def test_an_expectation_that_no_response_shows_is_refused(trial, tmp_path, expectation, phrase):
    (tmp_path / "records.toml").write_text(f"{RECORDS}expect.{expectation}\n")
    for command in ["run", "explore"]:
        assert phrase in trial(f"{command} records.toml --kafka {EXAMPLES}/brokers/three-nodes.toml", 14)


def test_a_compose_file_can_describe_the_broker(trial, tmp_path, kfake):
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as files:
        add(files, "/bin/kfake", kfake.read_bytes())
    save(tmp_path / "kfake.tar", layer.getvalue(), {"kfake:1": 1})
    write_scenario(tmp_path, 'at = "2s"\npause = { node = "leader(orders-0)", for = "1s" }')
    service = {"image": "kfake:1", "entrypoint": ["kfake", "--host", "broker"], "networks": {"default": None}}
    keys = {"brokers": ["broker:9092"], "images": ["kfake.tar"]}
    project = {"name": "kfake", "services": {"broker": service}, "networks": {"default": {"name": "kfake_default"}}, "x-trial": keys}
    (tmp_path / "compose.yaml").write_text(json.dumps(project))
    text = trial("run records.toml --seed 1 --kafka compose.yaml", 0, XDG_CACHE_HOME=str(tmp_path))
    assert "none was lost" in text and "is paused" in text, text


@pytest.mark.parametrize(("command", "keys", "phrase"), [
    ("true", "", "expected 1 to 9 addresses in `brokers`"),
    ("true", 'brokers = ["other:9092"]', "expected one of the hosts node"),
    ("true", 'brokers = ["node"]', "expected one host and its port"),
    ("true", 'brokers = ["node:9092"]\nsurvives.crash = "most"', "a number of brokers"),
    ("true", 'brokers = ["node:9092"]\nsurvives.flood = 1', "unknown field `flood`"),
    ("true", 'brokers = ["node:9092"]\nreplication-factor = 2', "larger than the number of `brokers`"),
    ("no-such-broker", 'brokers = ["node:9092"]', "the shell cannot run its command"),
    ("echo no license; exit 1", 'brokers = ["node:9092"]', "node | no license"),
])
def test_a_mistake_in_the_file_is_named(trial, tmp_path, command, keys, phrase):
    (tmp_path / "broker.toml").write_text(f'[service.node]\ncommand = "{command}"\n[kafka]\n{keys}')
    assert phrase in trial("verify --kafka broker.toml", 14)


@pytest.mark.parametrize("words", ["run idle --set acks=1", "run idle -- true", "verify --baseline 4.3.1", "run idle --cold-jvm"])
def test_a_flag_for_another_kind_of_broker_is_refused(trial, words):
    command, rest = words.split(" ", 1)
    assert "cannot be combined with" in trial(f"{command} --kafka broker.toml {rest}", 2)
