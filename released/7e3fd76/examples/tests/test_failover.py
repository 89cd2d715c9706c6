"""With the wheel and confluent-kafka installed: pytest test_failover.py"""

import pytest
from confluent_kafka import Producer


@pytest.mark.kafka("--topic", "orders")
def test_an_order_is_delivered_although_its_leader_crashes(kafka):
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "enable.idempotence": True})
    errors = []

    [crashed] = kafka.crash("leader(orders-0)")
    producer.produce("orders", b"one pizza", on_delivery=lambda error, _: errors.append(error))
    kafka.skip_time("10s")  # Until the broker's session ends.
    kafka.wait_until("orders-0.leader-epoch >= 1")
    producer.flush(60)

    assert errors == [None]
    assert kafka.partition("orders-0").leader != crashed
