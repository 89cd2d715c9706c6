"""Correct HTTP APIs."""

import json
import time
import uuid

from common import TRANSIENT, Sqlite, log, log_to_file, main, now, post, relay, send, serve


def payments():
    """Assigns a UUID to each payment, and announces it through an outbox whose rows it marks as sent."""
    db = Sqlite("""
        create table if not exists payments (id text primary key, reference text, cents integer, created_at text);
        create table if not exists outbox (id integer primary key, key text, payload text, sent_at text)""")
    pending = "select id, key, payload from outbox where sent_at is null order by id"
    relay(db, "payments", pending, "update outbox set sent_at = current_timestamp where id = ?")

    def handle(request):
        payment = {"id": str(uuid.uuid4()), "reference": request["reference"], "cents": request["cents"], "at": now()}
        with db.transaction() as sql:
            sql("insert into payments values (:id, :reference, :cents, :at)", payment)
            sql("insert into outbox (key, payload) values (?, ?)", [payment["id"], json.dumps(payment)])
        return 201, payment

    serve(handle)


def carts():
    """Assigns a serial number to each cart, refers to it from the cart's lines, and writes an access log."""
    log_to_file("access.log")
    db = Sqlite("""
        create table if not exists carts (id integer primary key autoincrement, reference text, created_at text);
        create table if not exists lines (
            id integer primary key autoincrement, cart_id integer not null references carts,
            sku text, units integer)""")

    def handle(request):
        with db.transaction() as sql:
            cart = sql(
                "insert into carts (reference, created_at) values (?, ?)", [request["reference"], now()]
            ).lastrowid
            for line in request["lines"]:
                sql("insert into lines (cart_id, sku, units) values (?, ?, ?)", [cart, line["sku"], line["units"]])
        return 201, {"id": cart}

    serve(handle)


def ingest():
    """Wraps each request in an event with a random id, and answers once Kafka has it."""

    def handle(request):
        event = {"event_id": str(uuid.uuid4()), "received_ms": time.time_ns() // 1_000_000, "data": request}
        send("events", request["reference"], event, {"correlation-id": uuid.uuid4().hex})
        return 202, {"event_id": event["event_id"]}

    serve(handle)


def signups():
    """Passes signups on to the accounts service, and takes a 409 for a repeated request as a success."""

    def handle(request):
        for attempt in range(4):
            try:
                status = post("http://accounts:8081/accounts", request, expected=[409])
            except TRANSIENT as error:
                log.warning("attempt %d failed: %s", attempt + 1, error)
                time.sleep(1)
                continue
            if status == 409 and attempt == 0:
                return 409, {"error": "the account exists"}
            return 201, {"email": request["email"]}
        return 503, {"error": "try again later"}

    serve(handle)


def accounts():
    """Creates an account for each address, and answers 409 if it exists."""
    db = Sqlite("create table if not exists accounts (email text primary key, plan text, created_at text)")

    def handle(request):
        row = [request["email"], request["plan"], now()]
        with db.transaction() as sql:
            created = sql("insert into accounts values (?, ?, ?) on conflict do nothing", row).rowcount
        return (201, {"email": request["email"]}) if created else (409, {"error": "the account exists"})

    serve(handle, 8081)


if __name__ == "__main__":
    main(payments, carts, ingest, signups, accounts)
