"""Writes an invoice for each order, exactly once."""

import os
import signal

from confluent_kafka import KafkaException, Message, Producer
from confluent_orders import PRODUCER, Orders, end_offsets, require_delivery
from startup import chosen_mistake

# Twice the default timeout of a transaction.
WATCHDOG_SECONDS = 120

mistake = chosen_mistake("idempotence-only", "offsets-outside", "no-rewind", "unfenced-zombie")
if mistake == "idempotence-only":
    producer = Producer(PRODUCER)
else:
    producer = Producer({**PRODUCER, "transactional.id": f"billing-{os.environ.get('KAFKA_TRIAL_INSTANCE', '1')}"})
    producer.init_transactions()

orders = Orders()
# This names only the group, because the consumer has not joined yet.
first_membership = orders.membership


def copy_without_transaction(batch: list[Message]) -> None:
    for order in batch:
        producer.produce("invoices", order.value(), order.key(), on_delivery=require_delivery)
    producer.flush()
    orders.commit(batch)


def copy_in_transaction(batch: list[Message]) -> None:
    producer.begin_transaction()
    for order in batch:
        producer.produce("invoices", order.value(), order.key())

    if mistake == "offsets-outside":
        producer.commit_transaction()
        orders.commit(batch)
    else:
        membership = first_membership if mistake == "unfenced-zombie" else orders.membership
        producer.send_offsets_to_transaction(end_offsets(batch), membership)
        producer.commit_transaction()


copy = copy_without_transaction if mistake == "idempotence-only" else copy_in_transaction
while True:
    # The alarm ends a process that hangs: see docs/findings/librdkafka-hangs-on-fenced-coordinator.md.
    signal.alarm(WATCHDOG_SECONDS)
    batch = orders.take()
    if not batch:
        continue

    try:
        copy(batch)
    except KafkaException as error:
        if error.args[0].txn_requires_abort():
            producer.abort_transaction()
            if mistake == "no-rewind":
                continue
        # The consumer is past the batch. The next process starts at the committed offsets.
        raise
