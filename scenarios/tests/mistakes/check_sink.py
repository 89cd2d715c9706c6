"""Checks that a sink has each order: at least once in its file, or exactly once in its database."""

import os
import sqlite3
import sys
from collections import Counter
from pathlib import Path

folder = Path(os.environ["KAFKA_TRIAL_DIR"])
expected = Counter(Path(os.environ["KAFKA_TRIAL_INPUT"]).read_bytes().splitlines())

if (folder / "orders.log").exists():
    # A file may also have repeated and torn lines.
    stored = Counter((folder / "orders.log").read_bytes().splitlines()) & expected
else:
    rows = sqlite3.connect(folder / "orders.db").execute("SELECT key, value FROM booked")
    stored = Counter(key + b"\t" + value for key, value in rows)

if stored != expected:
    missing, extra = (expected - stored).total(), (stored - expected).total()
    sys.exit(f"{missing} of {expected.total()} orders are missing, and there are {extra} extra rows")
