"""The argument, the brokers and the database of a service."""

import os
import sqlite3
import sys
from pathlib import Path

SERVERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]


def chosen_mistake(*names: str) -> str | None:
    """Returns the program's argument, or `None` for the twin."""
    mistake = sys.argv[1] if len(sys.argv) > 1 else None
    if mistake is not None and mistake not in names:
        sys.exit(f"unknown mistake {mistake}; expected one of {', '.join(names)}")
    return mistake


def open_database(*tables: str) -> sqlite3.Connection:
    """Opens a database whose commits survive a power loss, and creates the tables that it lacks."""
    database = sqlite3.connect(Path(os.environ["KAFKA_TRIAL_DIR"], "orders.db"))
    database.execute("PRAGMA synchronous = EXTRA")
    # A killed process can leave a commit that is visible but not synced. Any write syncs it.
    database.execute("PRAGMA user_version = 1")

    for table in tables:
        database.execute(f"CREATE TABLE IF NOT EXISTS {table}")
    return database
