"""Stores each record of the topic `orders` in PostgreSQL, and counts the deliveries of each order in Valkey."""

import json
import os
import signal
import sys
import time
from pathlib import Path

import psycopg
import valkey
from confluent_kafka import Consumer

MISTAKES = {
    "commit-first": "store commits its offsets before it writes",
    "local-file": "store keeps committed orders in a file outside any volume, which a new container does not have",
}
MISTAKE = os.environ.get("MISTAKE")
if MISTAKE and MISTAKE not in MISTAKES:
    raise SystemExit(f"unknown MISTAKE; expected one of {', '.join(MISTAKES)}")

PENDING = Path("/var/tmp/pending.json")
# Without keep-alive, a client waits for ever for the answer of a server that has lost its power.
TIMEOUTS = {"connect_timeout": 10, "keepalives_idle": 10, "keepalives_interval": 5, "tcp_user_timeout": 30_000}


def store(orders: list[int]) -> None:
    """Retries until both servers have confirmed the orders."""
    while True:
        try:
            with psycopg.connect(os.environ["DATABASE_URL"], **TIMEOUTS) as db:
                db.execute("insert into orders select unnest(%s::bigint[]) on conflict do nothing", [orders])
            with valkey.from_url(os.environ["VALKEY_URL"], socket_timeout=10) as counts:
                pipeline = counts.pipeline()
                for order in orders:
                    pipeline.hincrby("deliveries", str(order))
                pipeline.execute()
            return
        except (psycopg.OperationalError, valkey.ConnectionError, valkey.TimeoutError) as error:
            print(f"orders {orders}: {error!r}", flush=True)
            time.sleep(1)


def save_pending(orders: list[int]) -> None:
    """Replaces the file of pending orders. The file survives a kill and a power loss."""
    draft = PENDING.with_suffix(".new")
    with draft.open("w") as file:
        json.dump(orders, file)
        file.flush()
        os.fsync(file)
    draft.replace(PENDING)
    folder = os.open(PENDING.parent, os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


# Process 1 ignores a signal that has no handler.
signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))

if PENDING.exists():
    store(json.loads(PENDING.read_text()))

consumer = Consumer({
    "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "group.id": "store",
    "auto.offset.reset": "earliest", "enable.auto.commit": False, "allow.auto.create.topics": True,
})
consumer.subscribe(["orders"])
try:
    while True:
        records = [record for record in consumer.consume(20, timeout=1) if not record.error()]
        if not records:
            continue
        orders = [json.loads(record.value() or "")["id"] for record in records]
        if MISTAKE == "local-file":
            save_pending(orders)
        if MISTAKE:
            consumer.commit(asynchronous=False)
            store(orders)
        else:
            store(orders)
            consumer.commit(asynchronous=False)
finally:
    consumer.close()
