"""Books each order once in SQLite, in a background thread. A table of seen keys filters repeated orders."""

import sqlite3
import sys
import threading
import time

from kafka_python_orders import subscribe, take
from startup import chosen_mistake, open_database

mistake = chosen_mistake("plain-insert", "marker-first", "dead-thread")


def book(database: sqlite3.Connection, key: bytes, value: bytes) -> None:
    with database:
        if mistake != "plain-insert":
            is_new = database.execute("INSERT OR IGNORE INTO seen VALUES (?)", (key,)).rowcount == 1
            if not is_new:
                return
        if mistake == "marker-first":
            database.commit()

        database.execute("INSERT INTO booked VALUES (?, ?)", (key, value))


def consume() -> None:
    database = open_database("booked (key, value)", "seen (key PRIMARY KEY)")
    consumer = subscribe()
    while True:
        for order in take(consumer):
            book(database, order.key, order.value)
        consumer.commit()


worker = threading.Thread(target=consume, daemon=True)
worker.start()

# This loop stands for the service's web server.
while True:
    time.sleep(1)
    if mistake != "dead-thread" and not worker.is_alive():
        sys.exit("the consumer's thread has failed")
