"""Passes if each order of the input is booked exactly once."""

import json
import os
from collections import Counter

import psycopg

with open(os.environ["KAFKA_TRIAL_INPUT"]) as lines:
    ordered = Counter(json.loads(line.split("\t")[1])["id"] for line in lines)
with psycopg.connect("host=db dbname=postgres") as db:
    booked = Counter(order for [order] in db.execute("select unnest(booked) from accounts"))

if missing := sorted(ordered - booked):
    raise SystemExit(f"{len(missing)} of {len(ordered)} orders are not booked, such as {missing[:3]}")
if doubled := sorted(booked - ordered):
    raise SystemExit(f"{len(doubled)} of {len(ordered)} orders are booked twice, such as {doubled[:3]}")
print(f"{len(ordered)} orders are booked, each once")
