"""The settings and the steps that the tests and the benchmark of share groups use."""

from confluent_kafka import Producer
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource
from testbed import java

QUICK = [
    f"group.{protocol}.{bound}{setting}"
    for protocol in ("share", "streams")
    for bound in ("", "min.")
    for setting in ("heartbeat.interval.ms=500", "session.timeout.ms=10000")
] + ["share.coordinator.state.topic.num.partitions=1", "offsets.topic.num.partitions=1"]


def start_at_the_beginning(admin, group):
    entry = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
    for future in admin.incremental_alter_configs([ConfigResource("group", group, incremental_configs=[entry])]).values():
        future.result(60)


def write(cluster, topic, numbers):
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    for number in numbers:
        producer.produce(topic, str(number), str(number % 10))
    assert producer.flush(90) == 0, "records are left in the producer"


def tool(cluster, name, *args):
    return java(name, "--bootstrap-server", cluster.bootstrap, *args)
