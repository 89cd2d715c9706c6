"""Sends the rows of the outbox to Kafka, and then deletes them. After an error it exits, and is started again."""

import time

import psycopg
from shop import DATABASE, MISTAKE, Invoices

db, invoices, cursor = psycopg.connect(DATABASE, autocommit=True), Invoices(), 0
while True:
    rows = dict(db.execute("select position, id from outbox where position > %s order by position limit 20", [cursor]).fetchall())
    if not rows:
        time.sleep(1)
        continue

    invoices.send(list(rows.values()))
    db.execute("delete from outbox where position = any(%s)", [list(rows)])
    if MISTAKE == "outbox-cursor":
        # A transaction takes its positions at the insert, and can commit after one with higher positions.
        cursor = max(rows)
