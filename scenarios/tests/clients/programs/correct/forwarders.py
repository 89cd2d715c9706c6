"""Correct consumers that pass their results on to topics, files or another service."""

import json
import os
import secrets
import uuid
from contextlib import closing

from common import (
    KAFKA,
    STATE,
    Sqlite,
    batches,
    consume,
    consume_batches,
    main,
    now,
    post,
    retry,
    send,
    serve,
    subscribe,
)
from confluent_kafka import Producer, TopicPartition


def router():
    """Routes each order to the topic of its region, with a random event id and a trace header."""

    def handle(order, _):
        topic = {"DE": "orders-eu", "FR": "orders-eu", "US": "orders-us"}.get(order["country"], "orders-other")
        headers = {"type": "OrderRouted", "traceparent": f"00-{secrets.token_hex(16)}-{secrets.token_hex(8)}-01"}
        send(topic, order["customer"], {"event_id": str(uuid.uuid4()), "time": now(), "order": order}, headers)

    consume("orders", handle)


def receipts():
    """Writes a file for each order, durably and atomically."""

    def handle(order, _):
        draft = STATE / f".{order['id']}.tmp"
        with draft.open("w") as file:
            json.dump({"order": order["id"], "cents": order["cents"], "issued_at": now()}, file)
            file.flush()
            os.fsync(file.fileno())
        draft.replace(STATE / f"receipt-{order['id']}.json")
        folder = os.open(STATE, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)

    consume("orders", handle)


def transactions():
    """Writes a charge and a reservation for each order, and commits its offset in the same Kafka transaction."""

    def session():
        # After any error, a new producer settles the open transaction, and a new consumer reads on from there.
        producer = Producer(KAFKA | {"transactional.id": "checkout"})
        producer.init_transactions(60)
        with closing(subscribe("orders")) as consumer:
            for [record] in batches(consumer, 1):
                order = json.loads(record.value())
                producer.begin_transaction()
                producer.produce("charges", json.dumps({"order": order["id"], "cents": order["cents"]}), record.key())
                producer.produce("reservations", json.dumps({"order": order["id"], "sku": order["sku"]}), record.key())
                position = TopicPartition(record.topic(), record.partition(), record.offset() + 1)
                producer.send_offsets_to_transaction([position], consumer.consumer_group_metadata(), 60)
                producer.commit_transaction(60)

    retry(session)


def exporter():
    """Posts orders to the warehouse in batches."""

    def handle(records):
        orders = [json.loads(record.value()) for record in records]
        post("http://warehouse:8081/bulk", {"batch_id": str(uuid.uuid4()), "sent_at": now(), "orders": orders})

    consume_batches("orders", handle, 3)


def warehouse():
    """Receives the batches of the exporter, and stores each order once."""
    db = Sqlite("create table if not exists picks (order_id text primary key, sku text, units integer, batch_id text)")

    def handle(batch):
        with db.transaction() as sql:
            for order in batch["orders"]:
                row = [order["id"], order["sku"], order["units"], batch["batch_id"]]
                sql("insert into picks values (?, ?, ?, ?) on conflict do nothing", row)
        return 200, {"received": len(batch["orders"])}

    serve(handle, 8081)


if __name__ == "__main__":
    main(router, receipts, transactions, exporter, warehouse)
