"""Stores each new order, and in the same transaction a row in the outbox."""

import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from queue import Empty, SimpleQueue

import psycopg
from shop import DATABASE, MISTAKE, Invoices

idle: SimpleQueue[psycopg.Connection] = SimpleQueue()
invoices = Invoices() if MISTAKE == "dual-write" else None


def store(db: psycopg.Connection, orders: list[int]) -> None:
    with db.transaction():
        new = [row[0] for row in db.execute("insert into orders select unnest(%s) on conflict do nothing returning id", [orders])]
        if not invoices:
            db.execute("insert into outbox (id) select unnest(%s::int[])", [new])
    if invoices:
        invoices.send(new)


class Orders(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        """After an exception, both connections are dropped, and the client tries again."""
        orders = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            db = idle.get_nowait()
        except Empty:
            # Otherwise the open transaction of a host that has lost its power would lock its orders for hours.
            db = psycopg.connect(DATABASE, autocommit=True, options="-c idle_in_transaction_session_timeout=30s")
        store(db, orders)
        idle.put(db)

        self.send_response(204)
        self.end_headers()


ThreadingHTTPServer(("", 8080), Orders).serve_forever()
