"""Correct services on PostgreSQL."""

import json
import threading
from contextlib import contextmanager

import psycopg
from common import consume, main, relay, retry, serve

# The timeouts keep each side from waiting for ever for a peer that has lost its power.
DATABASE = (
    "host=db dbname=postgres connect_timeout=10 keepalives_idle=10 keepalives_interval=5 keepalives_count=3 "
    "tcp_user_timeout=30000 options='-c idle_in_transaction_session_timeout=30s'"
)


class Postgres:
    """One connection, which is replaced after an error."""

    def __init__(self, schema):
        self.lock = threading.Lock()
        self.connection = None
        retry(self.migrate, schema)

    def migrate(self, schema):
        with self.transaction() as sql:
            sql("select pg_advisory_xact_lock(1)")
            sql(schema)

    @contextmanager
    def transaction(self):
        with self.lock:
            try:
                if self.connection is None:
                    self.connection = psycopg.connect(DATABASE, autocommit=True)
                with self.connection.transaction():
                    yield self.connection.execute
            except (psycopg.OperationalError, psycopg.InterfaceError, psycopg.InternalError) as error:
                if self.connection is not None:
                    self.connection.close()
                self.connection = None
                raise ConnectionError(error) from error


def ledger():
    """Books each order once, with sequences that skip numbers on a conflict, and a foreign key to one of them."""
    db = Postgres("""
        create table if not exists customers (id bigserial primary key, name text unique, cents bigint default 0);
        create table if not exists entries (
            id bigserial primary key, order_id text unique, customer_id bigint references customers, cents bigint,
            booked_at timestamptz default now())""")

    def handle(order, _):
        with db.transaction() as sql:
            sql("insert into customers (name) values (%(customer)s) on conflict do nothing", order)
            booked = sql(
                """insert into entries (order_id, customer_id, cents)
                select %(id)s, id, %(cents)s from customers where name = %(customer)s on conflict do nothing""",
                order,
            ).rowcount
            if booked:
                sql("update customers set cents = cents + %(cents)s where name = %(customer)s", order)

    consume("orders", handle)


def bookings():
    """An API that assigns a serial number to each booking, and announces it through an outbox."""
    db = Postgres("""
        create table if not exists bookings (
            id bigint generated always as identity primary key, reference text, cents bigint,
            created_at timestamptz default now());
        create table if not exists outbox (id bigserial primary key, key text, payload text)""")
    relay(db, "bookings", "select id, key, payload from outbox order by id", "delete from outbox where id = %s")

    def handle(request):
        row = [request["reference"], request["cents"]]
        with db.transaction() as sql:
            [booking] = sql("insert into bookings (reference, cents) values (%s, %s) returning id", row).fetchone()
            event = {"booking": booking, "reference": request["reference"], "cents": request["cents"]}
            sql("insert into outbox (key, payload) values (%s, %s)", [str(booking), json.dumps(event)])
        return 201, {"id": booking}

    serve(handle)


if __name__ == "__main__":
    main(ledger, bookings)
