"""Reads the topic `orders` with confluent-kafka."""

import sys
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition
from startup import SERVERS

CONSUMER = {
    "bootstrap.servers": SERVERS,
    "group.id": "billing",
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
}
# With more requests in flight, Apache Kafka can lose a batch: see docs/findings/refused-first-batch-is-lost.md.
PRODUCER = {"bootstrap.servers": SERVERS, "enable.idempotence": True, "max.in.flight": 1}
REBALANCE_ERRORS = (KafkaError.REBALANCE_IN_PROGRESS, KafkaError.ILLEGAL_GENERATION, KafkaError.UNKNOWN_MEMBER_ID)


class Orders:
    """A member of the group, whose batches never span a rebalance."""

    def __init__(self, auto_commit: bool = False) -> None:
        self.consumer = Consumer({**CONSUMER, "enable.auto.commit": auto_commit})
        self.membership = self.consumer.consumer_group_metadata()
        self._batch: list[Message] = []
        self.consumer.subscribe(["orders"], on_assign=self._assigned, on_revoke=self._revoked)

    def take(self, limit: int = 10, seconds: float = 0.1) -> list[Message]:
        """Returns the orders that arrive in this time, which may be none."""
        self._batch = []
        deadline = time.monotonic() + seconds
        while len(self._batch) < limit and (left := deadline - time.monotonic()) > 0:
            order = next_order(self.consumer, max(left, 0.001))
            if order is not None:
                self._batch.append(order)
        return self._batch

    def commit(self, batch: list[Message]) -> None:
        try:
            partitions = self.consumer.commit(offsets=end_offsets(batch), asynchronous=False)
        except KafkaException as error:
            # After a rebalance, the next owner reads the batch again.
            if error.args[0].code() in REBALANCE_ERRORS:
                return
            raise

        for partition in partitions:
            if partition.error is not None:
                raise KafkaException(partition.error)

    def _assigned(self, consumer: Consumer, _: list[TopicPartition]) -> None:
        self.membership = consumer.consumer_group_metadata()

    def _revoked(self, *_: object) -> None:
        self._batch.clear()


def next_order(consumer: Consumer, seconds: float) -> Message | None:
    """Polls once. Any error ends the process, because the client reports few that it recovers from."""
    order = consumer.poll(seconds)
    if order is not None and order.error():
        sys.exit(f"cannot read: {order.error()}")
    return order


def end_offsets(batch: list[Message]) -> list[TopicPartition]:
    ends = {order.partition(): order.offset() + 1 for order in batch}
    return [TopicPartition("orders", partition, end) for partition, end in ends.items()]


def require_delivery(error: KafkaError | None, _: Message) -> None:
    """Ends the process after a failed write. Its order is not committed, so the next process reads it again."""
    if error is not None:
        raise KafkaException(error)
