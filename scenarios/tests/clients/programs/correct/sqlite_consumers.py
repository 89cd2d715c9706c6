"""Correct consumers that keep their results in SQLite."""

import json
import os
import socket
import time
import uuid
from email.utils import formatdate

from common import Sqlite, consume, every, log, log_to_file, main, now, relay, send


def audit():
    """Stores each order once, and notes in an audit table what became of each delivery."""
    db = Sqlite("""
        create table if not exists orders (id text primary key, customer text, cents integer);
        create table if not exists audit (
            id integer primary key autoincrement, order_id text references orders, action text,
            at text default current_timestamp)""")

    def handle(order, _):
        with db.transaction() as sql:
            created = sql("insert into orders values (:id, :customer, :cents) on conflict do nothing", order).rowcount
            action = "created" if created else "duplicate ignored"
            sql("insert into audit (order_id, action) values (?, ?)", [order["id"], action])

    consume("orders", handle)


def attempts():
    """Requests a shipment for each order, and counts the attempts that this took."""
    db = Sqlite("""create table if not exists shipments (
        order_id text primary key, status text, attempts integer, last_attempt_at text)""")

    def handle(order, _):
        with db.transaction() as sql:
            sql("insert into shipments values (?, 'pending', 0, null) on conflict do nothing", [order["id"]])
            pending = sql(
                """update shipments set attempts = attempts + 1, last_attempt_at = ?
                where order_id = ? and status = 'pending'""",
                [now(), order["id"]],
            ).rowcount
        if pending:
            send("shipments", order["id"], {"order": order["id"], "sku": order["sku"]})
            with db.transaction() as sql:
                sql("update shipments set status = 'requested' where order_id = ?", [order["id"]])

    consume("orders", handle)


def profiles():
    """Upserts the newest profile of each customer, with timestamps in several formats."""
    db = Sqlite("""create table if not exists profiles (
        customer text primary key, city text, version integer, updated_at text, synced_ms integer, last_modified text,
        created_at text default current_timestamp, created_day real default (julianday('now')))""")

    def handle(profile, _):
        times = {"iso": now(), "ms": time.time_ns() // 1_000_000, "http": formatdate(usegmt=True)}
        with db.transaction() as sql:
            sql(
                """insert into profiles (customer, city, version, updated_at, synced_ms, last_modified)
                values (:customer, :city, :version, :iso, :ms, :http)
                on conflict do update
                set city = :city, version = :version, updated_at = :iso, synced_ms = :ms, last_modified = :http
                where version <= :version""",
                profile | times,
            )

    consume("profiles", handle)


def balances():
    """Keeps a running total for each customer, skips the orders that it has seen, and writes a log file."""
    log_to_file("balances.log")
    db = Sqlite("""
        create table if not exists processed (order_id text primary key, at real);
        create table if not exists balances (customer text primary key, cents integer, orders integer)""")

    def handle(order, _):
        with db.transaction() as sql:
            if not sql(
                "insert into processed values (?, ?) on conflict do nothing", [order["id"], time.time()]
            ).rowcount:
                log.info("skipped duplicate %s", order["id"])
                return
            sql(
                """insert into balances values (:customer, :cents, 1)
                on conflict do update set cents = cents + :cents, orders = orders + 1""",
                order,
            )
        log.info("booked %s: %d cents for %s", order["id"], order["cents"], order["customer"])

    consume("orders", handle)


def invoices():
    """Numbers invoices from a sequence, and announces them through an outbox whose rows it deletes."""
    db = Sqlite("""
        create table if not exists invoices (
            number integer primary key autoincrement, order_id text unique, cents integer);
        create table if not exists outbox (id integer primary key autoincrement, key text, payload text)""")
    relay(db, "invoices", "select id, key, payload from outbox order by id", "delete from outbox where id = ?")

    def handle(order, _):
        with db.transaction() as sql:
            added = sql("insert into invoices (order_id, cents) values (:id, :cents) on conflict do nothing", order)
            if added.rowcount:
                event = {"invoice": f"INV-{added.lastrowid:05}", "order": order["id"], "cents": order["cents"]}
                sql("insert into outbox (key, payload) values (?, ?)", [order["customer"], json.dumps(event)])

    consume("orders", handle)


def offsets():
    """Counts the units sold of each product, and stores its Kafka offsets in the same transaction."""
    db = Sqlite("""
        create table if not exists sales (sku text primary key, units integer);
        create table if not exists positions (topic text, part integer, next integer, primary key (topic, part))""")

    def handle(order, record):
        place = [record.topic(), record.partition()]
        with db.transaction() as sql:
            stored = sql("select next from positions where topic = ? and part = ?", place).fetchone()
            if stored and record.offset() < stored[0]:
                return
            sql("insert into sales values (:sku, :units) on conflict do update set units = units + :units", order)
            sql("insert or replace into positions values (?, ?, ?)", [*place, record.offset() + 1])

    consume("orders", handle)


def reviews():
    """Keeps only large orders for a review, and reports its own health to a table and a topic."""
    db = Sqlite("""
        create table if not exists reviews (order_id text primary key, cents integer, state text);
        create table if not exists workers (id text primary key, host text, pid integer, seen_at integer)""")
    worker = str(uuid.uuid4())

    def beat():
        with db.transaction() as sql:
            sql(
                "insert or replace into workers values (?, ?, ?, unixepoch())",
                [worker, socket.gethostname(), os.getpid()],
            )
            sql("delete from workers where seen_at < unixepoch() - 300")
        send("heartbeats", worker, {"worker": worker, "at": now()})

    def handle(order, _):
        if order["cents"] >= 5000:
            with db.transaction() as sql:
                sql("insert into reviews values (:id, :cents, 'open') on conflict do nothing", order)

    every(5, beat)
    consume("orders", handle)


if __name__ == "__main__":
    main(audit, attempts, profiles, balances, invoices, offsets, reviews)
