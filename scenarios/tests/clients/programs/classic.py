"""classic.py SERVICE [BUG]: services with the classic bugs. Without BUG, each one is correct.

ledger   adds payments to balances; `double` adds a redelivered payment again
tracker  forwards the steps of parcels; `later` repeats a failed write in the background
shop     writes an invoice and stores the order as HOW says; `late` stores it after the commit
retry    sends a failed invoice to a retry topic; `drops` ignores that topic's records
api      stores and publishes each order; `dual-write` keeps the row of a refused order, `stays-broken` and
         `stays-invalid` refuse each later order, and `forgetful` does not look at the result of its write
"""

import http.server
import json
import os
import socket
import sqlite3
import sys
import threading
import time
import uuid

from confluent_kafka import Consumer, Producer

BUG, HOW = sys.argv[-1], os.environ.get("HOW", "row")
SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
FOLDER = "." if HOW == "working-folder" else os.environ["KAFKA_TRIAL_DIR"]
producer = Producer(SERVERS)
database = sqlite3.connect(f"{FOLDER}/shop.db")
database.executescript("create table if not exists orders (id primary key); create table if not exists sums (name primary key, cents)")


def send(topic, value, key=None):
    errors = []
    producer.produce(topic, value, key, on_delivery=lambda error, _: errors.append(error))
    while not errors:
        producer.flush(0.5)
    return errors[0] is None


def deliver(topic, value, key=None):
    while not send(topic, value, key):
        time.sleep(1)


def records(*topics):
    """Yields each record with a function that commits it."""
    consumer = Consumer({**SERVERS, "group.id": "classic", "auto.offset.reset": "earliest", "enable.auto.commit": False, "session.timeout.ms": 6000})
    consumer.subscribe(list(topics))
    while True:
        if (record := consumer.poll(1)) and not record.error():
            yield record, lambda record=record: consumer.commit(record, asynchronous=False)


def insert(identifier):
    return database.execute("insert or ignore into orders values (?)", [identifier]).rowcount


def add(name, cents):
    database.execute("insert into sums values (?, ?) on conflict do update set cents = cents + excluded.cents", [name, cents])


def ledger():
    for record, commit in records("in"):
        payment = json.loads(record.value())
        with database:
            if insert(payment["id"]) or BUG == "double":
                add(payment["account"], payment["cents"])
        commit()


def tracker():
    for record, commit in records("in"):
        if not send("steps", record.value(), record.key()):
            repeat = threading.Timer(2, deliver, ["steps", record.value(), record.key()])
            repeat.start()
            if BUG != "later":
                repeat.join()
        commit()


def store(order):
    if HOW == "redis":
        with socket.create_connection(("cache", 6379)) as cache:
            cache.sendall(f"SET order:{order['cents']} {order['account']}\r\n".encode())
            assert cache.recv(100) == b"+OK\r\n"
    elif HOW == "postgres":
        import psycopg  # The import takes a second, which the other services need not pay.

        with psycopg.connect("host=cache dbname=postgres") as connection:
            connection.execute("insert into orders values (%s) on conflict do nothing", [order["id"]])
    elif HOW == "file":
        with open(f"{FOLDER}/orders.csv", "a") as file:
            print(time.time(), order["id"], sep=",", file=file)
    elif HOW == "sum":
        add("revenue", order["cents"])
    elif HOW != "only-large" or order["cents"] < 108:
        insert(order["id"])
    database.commit()


def shop():
    for record, commit in records("in"):
        deliver("invoices", record.value())
        if BUG == "late":
            commit()
        store(json.loads(record.value()))
        if BUG != "late":
            commit()


def retry():
    for record, commit in records("in", "retry"):
        is_dropped = record.topic() == "retry" and BUG == "drops"
        if not is_dropped and not send("invoices", record.value()):
            deliver("retry", record.value())
        commit()


class Api(http.server.BaseHTTPRequestHandler):
    is_broken = False

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        order = str(request.get("order") or uuid.uuid4())
        is_accepted = not Api.is_broken and (send("orders", json.dumps({**request, "order": order})) or BUG == "forgetful")
        Api.is_broken = BUG.startswith("stays-") and not is_accepted
        if is_accepted or BUG == "dual-write":
            with database:
                insert(order)
        self.send_response(201 if is_accepted else 400 if BUG == "stays-invalid" else 500)
        self.end_headers()
        self.wfile.write(json.dumps({"id": order}).encode())


def api():
    http.server.HTTPServer(("127.0.0.1", 8080), Api).serve_forever()


globals()[sys.argv[1]]()
