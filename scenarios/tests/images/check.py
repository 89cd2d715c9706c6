"""Passes if PostgreSQL contains exactly the orders of the input, and Valkey has a count for each order."""

import json
import os
import socket

import psycopg

with open(os.environ["KAFKA_TRIAL_INPUT"]) as lines:
    ordered = {json.loads(line.split("\t")[1])["id"] for line in lines}
with psycopg.connect("postgresql://shop:example@postgres/orders") as db:
    stored = {order for [order] in db.execute("select id from orders")}
with socket.create_connection(("valkey", 6379), timeout=10) as valkey:
    valkey.sendall(b"HLEN deliveries\r\n")
    counted = int(valkey.makefile().readline().removeprefix(":"))

if missing := sorted(ordered - stored):
    raise SystemExit(f"{len(missing)} of {len(ordered)} orders are not stored, such as {missing[:3]}")
if unknown := sorted(stored - ordered):
    raise SystemExit(f"{len(unknown)} stored orders are not in the input, such as {unknown[:3]}")
if counted != len(ordered):
    raise SystemExit(f"Valkey has counts for {counted} orders, but the input has {len(ordered)}")
print(f"{len(ordered)} orders are stored and counted")
