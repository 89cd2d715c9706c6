"""Members of consumer groups join and leave, while the coordinator of all groups is killed and restarted.

Each client has a group of its own, and every group reads the same topic.
"""

import collections
import re
import signal

import confluent_kafka
import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import NewTopic
from groups import CLIENTS, Admin, Group, becomes, coordinated, tutorial
from orders import PARTITIONS, SETTINGS, TOPIC, writing_orders
from testbed import Processes, java, run, running, until

pytestmark = pytest.mark.part("groups")

BOOKMARKS = [TopicPartition(TOPIC, partition, 100 + partition, f"page {partition}") for partition in range(PARTITIONS)]


@pytest.fixture(scope="module")
def cluster(folder):
    with running(Processes(folder, SETTINGS)) as cluster:
        client = Admin(cluster.bootstrap).new_client()
        client.create_topics([NewTopic(TOPIC, PARTITIONS, 3)])[TOPIC].result(20)
        cluster.await_isr([TOPIC])
        yield cluster


@pytest.fixture(scope="module")
def admin(cluster):
    return Admin(cluster.bootstrap)


@pytest.fixture(scope="module")
def coordinator(admin):
    """The first coordinator of all groups. They share a coordinator, so that one kill affects all of them."""
    return admin.describe("bookmarks").coordinator.id


@pytest.fixture(scope="module")
def orders(cluster):
    with writing_orders(cluster) as orders:
        yield orders


@pytest.fixture(scope="module")
def groups(folder, cluster, admin, coordinator, orders):
    """The group of each client, with its first member."""
    groups = {}
    for client, command in CLIENTS.items():
        names = (f"{client}-{number}" for number in range(1000))
        name = next(name for name in names if admin.describe(name).coordinator.id == coordinator)
        groups[client] = Group(name, command(folder, cluster.bootstrap, name), folder)
    try:
        for group in groups.values():
            group.add_member()
        yield groups
    finally:
        for group in groups.values():
            group.kill()


@pytest.fixture(params=CLIENTS)
def group(request, groups):
    return groups[request.param]


@pytest.fixture(scope="module")
def second_members_join(groups):
    for group in groups.values():
        group.add_member()


@pytest.fixture(scope="module")
def ends_after_the_kill(orders):
    return orders.ends()


@pytest.fixture(scope="module")
def first_members_leave(groups):
    for group in groups.values():
        group.interrupt(0)


def await_shares(admin, group, shares):
    until(60, f"the members have {shares} partitions", becomes(shares, lambda: admin.shares(group.name)))


def assert_bookmarks_are_kept(admin):
    found = [(entry.partition, entry.offset, entry.metadata) for entry in admin.offsets("bookmarks")]
    assert sorted(found) == [(entry.partition, entry.offset, entry.metadata) for entry in BOOKMARKS]


def test_the_first_member_gets_all_partitions(admin, group):
    await_shares(admin, group, [PARTITIONS])


def test_a_second_member_gets_half_of_the_partitions(admin, group, second_members_join):
    await_shares(admin, group, [PARTITIONS // 2, PARTITIONS // 2])


def test_both_members_process_records(group):
    until(30, "both members process records", lambda: all(group.processed(member) for member in (0, 1)))


def test_kafka_consumer_groups_describes_the_members_and_the_lag_of_every_group(cluster, admin, groups):
    # The tool prints no lag for a partition before its first commit, and clients commit only every five seconds.
    names = [group.name for group in groups.values()]
    until(
        30,
        "each group has committed an offset of each partition",
        becomes([], lambda: [name for name in names if len(admin.committed(name)) < PARTITIONS]),
    )
    output = java("consumer-groups", "--bootstrap-server", cluster.bootstrap, "--describe", "--all-groups")
    lines = [line.split() for line in output.splitlines() if f" {TOPIC} " in line]
    for group in groups.values():
        own = [row for row in lines if row[0] == group.name]
        members = {row[6] for row in own}
        assert len(own) == PARTITIONS and len(members) == 2 and all(int(row[5]) >= 0 for row in own), (
            f"{group.name} {own}"
        )


def test_the_next_coordinator_has_the_offsets_that_a_killed_coordinator_committed(cluster, admin, coordinator):
    request = [ConsumerGroupTopicPartitions("bookmarks", BOOKMARKS)]
    client = admin.new_client()
    coordinated(lambda: client.alter_consumer_group_offsets(request)["bookmarks"])

    cluster.processes[coordinator].end(signal.SIGKILL)
    until(30, "another coordinator", becomes(True, lambda: admin.describe("bookmarks").coordinator.id != coordinator))
    assert_bookmarks_are_kept(admin)


def test_the_group_continues_and_commits_with_the_new_coordinator(admin, group, ends_after_the_kill):
    def behind():
        committed = admin.committed(group.name)
        return {partition: end for partition, end in ends_after_the_kill.items() if committed.get(partition, 0) < end}

    until(60, "commits for records after the kill", becomes({}, behind))


def test_the_killed_broker_returns_to_every_isr(cluster, admin, coordinator):
    cluster.restart(coordinator)
    cluster.await_isr([TOPIC, "__consumer_offsets"])
    assert_bookmarks_are_kept(admin)


def test_the_second_member_gets_all_partitions_when_the_first_leaves(admin, group, first_members_leave):
    await_shares(admin, group, [PARTITIONS])


def test_the_first_member_ended_without_an_error(group):
    group.ended(0)


def test_every_record_of_the_producer_is_acknowledged(orders):
    orders.end()


def test_every_record_was_processed_and_the_committed_offsets_are_the_log_ends(admin, group, orders):
    ends = orders.ends()
    until(60, "every record is processed", becomes(0, lambda: len(orders.acked - group.processed().keys())))
    until(15, f"the committed offsets are {ends}", becomes(ends, lambda: admin.committed(group.name)))
    group.interrupt(1)
    group.ended(1)
    processed = group.processed()
    assert processed.keys() == orders.acked, f"processed {len(processed)} of {len(orders.acked)}"
    assert admin.committed(group.name) == ends, (
        f"after the end, the committed offsets are {admin.committed(group.name)}"
    )


def rows(cluster, group, *args):
    """Runs kafka-consumer-groups for the group, and returns the columns that it prints for each partition."""
    output = java("consumer-groups", "--bootstrap-server", cluster.bootstrap, "--group", group, *args)
    lines = [line.split() for line in output.splitlines()]
    return {int(line[2]): line for line in lines if line[:2] == [group, TOPIC]}


def test_kafka_consumer_groups_describes_the_lag_of_a_group_without_members(cluster, groups, orders):
    group = groups["kafka-python"].name
    ends = orders.ends()
    orders.send(5 * PARTITIONS)
    orders.flush()
    found = {partition: row[3:6] for partition, row in rows(cluster, group, "--describe").items()}
    assert found == {partition: [str(end), str(end + 5), "5"] for partition, end in ends.items()}, found


def test_kafka_consumer_groups_resets_offsets_and_a_consumer_starts_there(cluster, admin, groups, orders):
    group = groups["kafka-python"].name
    # The previous test wrote five more records to each partition.
    ends = {partition: end - 5 for partition, end in orders.ends().items()}
    rows(cluster, group, "--reset-offsets", "--topic", f"{TOPIC}:0,1", "--to-offset", "3", "--execute")
    assert admin.committed(group) == {**ends, 0: 3, 1: 3}, admin.committed(group)
    consumer = confluent_kafka.Consumer(
        {"bootstrap.servers": cluster.bootstrap, "group.id": group, "enable.auto.commit": False}
    )
    consumer.subscribe([TOPIC])
    first = {}

    def reads():
        for message in consumer.consume(1000, 0.2):
            first.setdefault(message.partition(), message.offset())
        return len(first) == PARTITIONS or first

    until(30, "records of every partition", reads)
    consumer.close()
    assert first == {**ends, 0: 3, 1: 3}, f"a consumer starts at {first}"


def test_kafka_consumer_groups_deletes_a_group_and_lists_the_others(cluster, admin, groups):
    servers = ["--bootstrap-server", cluster.bootstrap]
    group = groups["kafka-python"].name
    other = groups["confluent-kafka"].name
    java("consumer-groups", *servers, "--delete", "--group", group)
    listed = java("consumer-groups", *servers, "--list").split()
    assert group not in listed and other in listed, listed
    assert not admin.committed(group), admin.committed(group)


@pytest.mark.parametrize(("first", "count"), [(0, 50), (50, 20)], ids=["from-the-beginning", "where-it-stopped"])
def test_the_consumer_of_a_tutorial_reads_all_new_records_and_its_lag_disappears(folder, cluster, first, count):
    def runs(script):
        return run(tutorial(script, folder, cluster.bootstrap, "tutorial", "greetings")).stdout.decode().splitlines()

    lines = "".join(f"{number}\n" for number in range(first, first + count))
    run(["kcat", "-b", cluster.bootstrap, "-P", "-t", "greetings"], stdin=lines.encode())
    lag = runs("kafka_python_lag.py")
    assert lag[-1] == f"total lag: {count}", lag
    values = sorted(int(line.rpartition("=")[2]) for line in runs("kafka_python_batch.py"))
    assert values == list(range(first, first + count)), values
    lag = runs("kafka_python_lag.py")
    assert lag[-1] == "total lag: 0", lag


def test_every_process_exits_with_0_after_sigterm(cluster):
    cluster.stop()


def test_kafka_dump_log_decodes_our_groups_and_committed_offsets(cluster):
    files = [str(path) for path in cluster.dir(1).glob("__consumer_offsets-*/*.log") if path.stat().st_size]
    output = java("dump-log", "--offsets-decoder", "--files", ",".join(files))
    assert "isvalid: false" not in output, "a batch is invalid"
    found = collections.Counter(re.findall(r'key: \{"type":"(\d+)"', output))
    # Committed offsets, classic groups, and the records of KIP-848 from the group's epoch to a member's assignment.
    assert found.keys() >= {"1", "2", "3", "5", "6", "7", "8"}, found
