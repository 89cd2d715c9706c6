"""Publishes an invoice for each order at least once, through an outbox whose rows have a status."""

from kafka import KafkaProducer
from kafka_python_orders import subscribe, take
from startup import SERVERS, chosen_mistake, open_database

mistake = chosen_mistake("claimed-forever")
database = open_database("outbox (key PRIMARY KEY, value, status)")
producer = KafkaProducer(bootstrap_servers=SERVERS.split(","))
consumer = subscribe()


def relay() -> None:
    with database:
        rows = database.execute("SELECT key, value FROM outbox WHERE status = 'new' ORDER BY rowid").fetchall()
        database.execute("UPDATE outbox SET status = 'claimed' WHERE status = 'new'")

    for delivery in [producer.send("invoices", value, key) for key, value in rows]:
        delivery.get()

    with database:
        database.executemany("UPDATE outbox SET status = 'sent' WHERE key = ?", [(key,) for key, _ in rows])


# The last process may have ended before it sent the rows that it had claimed.
if mistake != "claimed-forever":
    with database:
        database.execute("UPDATE outbox SET status = 'new' WHERE status = 'claimed'")

while True:
    relay()
    with database:
        for order in take(consumer):
            database.execute("INSERT OR IGNORE INTO outbox VALUES (?, ?, 'new')", (order.key, order.value))
    consumer.commit()
