"""Changes the voters of real controllers with Apache Kafka's kafka-metadata-quorum, and unregisters a broker."""

import json
import re
import shutil
import signal

import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from testbed import BROKER, Process, Processes, free_ports, java, java_command, run


class Operator:
    """Three nodes with static voters, and controller 4, which joins them."""

    def __init__(self, cluster: Processes) -> None:
        self.cluster = cluster
        self.joiner: Process | None = None
        servers = ",".join(f"127.0.0.1:{port}" for port in cluster.controller_ports)
        lines = [
            "node.id=4",
            "process.roles=controller",
            f"listeners=CONTROLLER://127.0.0.1:{free_ports(1)[0]}",
            "controller.listener.names=CONTROLLER",
            f"controller.quorum.bootstrap.servers={servers}",
            f"log.dirs={cluster.dir(4)}",
        ]
        cluster.properties(4).write_text("\n".join(lines) + "\n")

    def tool(self, name: str, *args: str) -> str:
        done = run(java_command(name, "--bootstrap-server", self.cluster.bootstrap, *args), ok=False, timeout=120)
        return (done.stdout + done.stderr).decode()

    def status(self) -> tuple[int, dict[int, str]]:
        """The leader, and the directory id of each voter."""
        output = self.tool("metadata-quorum", "describe", "--status")
        fields = dict(re.findall(r"^(\w+):\s+(.*)$", output, re.MULTILINE))
        assert "CurrentVoters" in fields, output
        return int(fields["LeaderId"]), {one["id"]: one.get("directoryId") for one in json.loads(fields["CurrentVoters"])}

    def start_joiner(self) -> None:
        """Starts controller 4 on an empty disk."""
        self.stop_joiner()
        shutil.rmtree(self.cluster.dir(4), ignore_errors=True)
        file = str(self.cluster.properties(4))
        run([BROKER, "format", "-t", self.cluster.cluster_id, "-c", file, "--no-initial-controllers"])
        output = self.cluster.folder / "controller-4.out"
        lives = output.read_text().count("is ready after") if output.exists() else 0
        self.joiner = Process("controller-4", [BROKER, "start", "-c", file], self.cluster.folder)
        self.joiner.wait_for("is ready after", times=lives + 1)

    def stop_joiner(self) -> None:
        if self.joiner:
            self.joiner.end(signal.SIGKILL)

    def add(self) -> str:
        return self.tool("metadata-quorum", "--command-config", str(self.cluster.properties(4)), "add-controller")

    def remove(self, node: int, directory: str) -> str:
        return self.tool("metadata-quorum", "remove-controller", "-i", str(node), "-d", directory)


@pytest.fixture(scope="module")
def operator(running_cluster):
    with running_cluster() as cluster:
        operator = Operator(cluster)
        yield operator
        operator.stop_joiner()


@pytest.fixture(scope="module")
def dynamic_voters(operator):
    output = operator.remove(1, "AAAAAAAAAAAAAAAAAAAAAg")
    assert "UnsupportedVersionException" in output, output
    output = operator.tool("features", "upgrade", "--feature", "kraft.version=1")
    assert "kraft.version was upgraded to 1" in output, output


def test_kafka_features_upgrades_static_voters(operator, dynamic_voters):
    _, voters = operator.status()
    assert sorted(voters) == [1, 2, 3] and all(voters.values()), voters


@pytest.fixture(scope="module")
def fourth_voter(operator, dynamic_voters):
    operator.start_joiner()
    output = operator.add()
    assert "Added controller 4" in output, output


def test_add_controller_makes_a_new_controller_a_voter_once(operator, fourth_voter):
    output = operator.add()
    assert "DuplicateVoterException" in output, output
    _, voters = operator.status()
    assert sorted(voters) == [1, 2, 3, 4], voters


@pytest.mark.long
def test_a_controller_that_has_lost_its_disk_is_replaced(operator, fourth_voter):
    _, before = operator.status()
    operator.start_joiner()
    output = operator.remove(4, before[4]) + operator.add()
    assert "KRaft controller 4 with" in output and "Added controller 4" in output, output
    output = operator.remove(4, before[4])
    assert "VoterNotFoundException" in output, output
    _, after = operator.status()
    assert sorted(after) == [1, 2, 3, 4] and after[4] != before[4], (before, after)


def test_remove_controller_removes_the_leader_and_kafka_cluster_a_broker(operator, fourth_voter):
    cluster = operator.cluster
    leader, voters = operator.status()
    gone = leader if leader != 4 else 1
    output = operator.remove(gone, voters.pop(gone))
    assert f"KRaft controller {gone}" in output, output

    # One of the first three voters is left, so nothing is committed without controller 4.
    stopped = min(voters)
    cluster.processes[stopped].end(signal.SIGKILL)
    cluster.processes[gone].end(signal.SIGKILL)
    cluster.restart(gone)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.create_topics([NewTopic("later", 1, 1)], request_timeout=90)["later"].result(120)
    assert operator.status()[1] == voters, voters

    servers = ("--bootstrap-server", cluster.bootstrap)
    output = java("cluster", "unregister", *servers, "--id", str(stopped))
    assert "no longer registered" in output, output
    output = java("cluster", "list-endpoints", *servers, "--include-fenced-brokers")
    assert {int(line.split()[0]) for line in output.splitlines()[1:]} == {1, 2, 3} - {stopped}, output
