"""Books each invoice on the account of its customer. After an error it exits, and is started again."""

import psycopg
from shop import CUSTOMERS, DATABASE, MISTAKE, batches

db = psycopg.connect(DATABASE, autocommit=True)


def book(customer: int, orders: list[int]) -> bool:
    """Returns false if another instance has changed the account between the read and the write."""
    [(booked, version)] = db.execute("select booked, version from accounts where customer = %s", [customer])
    booked = booked + orders if MISTAKE == "not-idempotent" else sorted({*booked, *orders})

    # An instance that has stood still here for a minute has lost its partition, and does not know that yet.
    update = "update accounts set booked = %s, version = version + 1 where customer = %s and (version = %s or %s)"
    return bool(db.execute(update, [booked, customer, version, MISTAKE == "zombie"]).rowcount)


for batch in batches("ledger", "invoices", 20, commits_first=MISTAKE == "commit-first"):
    for customer in sorted({order % CUSTOMERS for order in batch}):
        while not book(customer, [order for order in batch if order % CUSTOMERS == customer]):
            print(f"account {customer} has changed, and is read again", flush=True)
