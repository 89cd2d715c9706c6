"""Stores each order once in SQLite, in batches of up to a second."""

from confluent_orders import Orders
from startup import chosen_mistake, open_database

auto_commit = chosen_mistake("auto-commit") is not None
database = open_database("booked (key PRIMARY KEY, value)")
orders = Orders(auto_commit)

while True:
    batch = orders.take(limit=500, seconds=1)
    if not batch:
        continue

    with database:
        for order in batch:
            database.execute("INSERT OR IGNORE INTO booked VALUES (?, ?)", (order.key(), order.value()))

    if not auto_commit:
        orders.commit(batch)
