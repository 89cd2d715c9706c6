"""Books each order in SQLite, and publishes its invoice at least once, through an outbox."""

from kafka import KafkaProducer
from kafka_python_orders import subscribe, take
from startup import SERVERS, chosen_mistake, open_database

mistake = chosen_mistake("dual-write", "delete-before-ack")
database = open_database("booked (key PRIMARY KEY, value)", "outbox (key, value)")
producer = KafkaProducer(bootstrap_servers=SERVERS.split(","))
consumer = subscribe()


def book(key: bytes, value: bytes) -> None:
    with database:
        is_new = database.execute("INSERT OR IGNORE INTO booked VALUES (?, ?)", (key, value)).rowcount == 1
        if is_new and mistake != "dual-write":
            database.execute("INSERT INTO outbox VALUES (?, ?)", (key, value))

    if is_new and mistake == "dual-write":
        producer.send("invoices", value, key).get()


def relay() -> None:
    rows = database.execute("SELECT key, value FROM outbox ORDER BY rowid").fetchall()
    deliveries = [producer.send("invoices", value, key) for key, value in rows]

    # An error ends the process, and the next one finds the rows.
    if mistake != "delete-before-ack":
        for delivery in deliveries:
            delivery.get()

    with database:
        database.execute("DELETE FROM outbox")


while True:
    relay()
    for order in take(consumer):
        book(order.key, order.value)
    consumer.commit()
