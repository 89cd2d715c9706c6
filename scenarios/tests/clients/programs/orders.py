"""orders.py ROLE MODE: the services of a small shop. MODE is `careful` or `careless`.

api     stores each request in SQLite and writes it to `events`; careless, it ignores a failed write
sink    stores each record of `in` in SQLite; careless, it stores a record again when it gets it again
        OFFSET_RESET is its auto.offset.reset, and REFRESH_MS its interval between requests for metadata
notify  posts each record of `in` to the api; careless, it takes every response for a success
"""

import http.client
import http.server
import os
import sqlite3
import sys
import time

from confluent_kafka import Consumer, Producer

role, is_careful = sys.argv[1], sys.argv[2] == "careful"
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
database = sqlite3.connect(os.environ["KAFKA_TRIAL_DIR"] + "/shop.db", isolation_level=None)
database.execute(f"create table if not exists orders (body {'unique on conflict ignore' if is_careful else ''})")


class Api(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body, errors = self.rfile.read(int(self.headers["content-length"])), []
        if not body:
            return self.send_error(422)
        producer.produce("events", body, on_delivery=lambda error, _: errors.append(error))
        producer.flush()
        if is_careful and any(errors):
            return self.send_error(500)
        database.execute("insert into orders values (?)", [body])
        self.send_response(201)
        return self.end_headers()


def post(body):
    connection = http.client.HTTPConnection("api", 8080)
    connection.request("POST", "/orders", body)
    return connection.getresponse().status


if role == "api":
    producer = Producer(servers)
    http.server.HTTPServer(("127.0.0.1", 8080), Api).serve_forever()

consumer = Consumer({
    **servers, "group.id": role, "enable.auto.commit": False,
    "topic.metadata.refresh.interval.ms": os.environ.get("REFRESH_MS", "10000"),
    "auto.offset.reset": os.environ.get("OFFSET_RESET", "earliest"),
})
consumer.subscribe(["in"])
while True:
    if (record := consumer.poll(1)) and not record.error():
        if role == "sink":
            database.execute("insert into orders values (?)", [record.value()])
        while role == "notify" and post(record.value()) != 201 and is_careful:
            time.sleep(1)
        consumer.commit(record, asynchronous=False)
