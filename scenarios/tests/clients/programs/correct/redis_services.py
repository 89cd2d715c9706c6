"""Correct consumers that use Redis, for their results or as a cache."""

import json
from contextlib import suppress

import redis
from common import TRANSIENT, Sqlite, consume, main, now

UNAVAILABLE = (redis.ConnectionError, redis.TimeoutError)
store = redis.Redis("redis", socket_timeout=5, socket_connect_timeout=5, decode_responses=True)


def leaderboard():
    """Ranks customers by their spending. A script adds each order and remembers it for a week, atomically."""
    script = """
        if redis.call('set', KEYS[1], ARGV[3], 'nx', 'ex', 604800) then
            redis.call('zincrby', KEYS[2], ARGV[2], ARGV[1])
            redis.call('incr', KEYS[3])
        end"""

    def handle(order, _):
        keys = [f"seen:{order['id']}", "leaderboard", "orders:count"]
        store.eval(script, len(keys), *keys, order["customer"], order["cents"], now())

    consume("orders", handle, TRANSIENT + UNAVAILABLE)


def directory():
    """Keeps the newest profile of each customer in a hash, and the changes in a stream with server-assigned ids."""
    script = """
        if tonumber(redis.call('hget', KEYS[1], 'version') or 0) < tonumber(ARGV[2]) then
            redis.call('hset', KEYS[1], 'version', ARGV[2], 'city', ARGV[3], 'updated_at', ARGV[4])
            redis.call('sadd', KEYS[2], ARGV[1])
            redis.call('xadd', KEYS[3], '*', 'customer', ARGV[1], 'city', ARGV[3])
        end"""

    def handle(profile, _):
        keys = [f"profile:{profile['customer']}", "customers", "changes"]
        store.eval(script, len(keys), *keys, profile["customer"], profile["version"], profile["city"], now())

    consume("profiles", handle, TRANSIENT + UNAVAILABLE)


def taxes():
    """Stores the tax of each order in SQLite, and caches tax rates for a minute in a Redis that it can do without."""
    db = Sqlite("""
        create table if not exists rates (country text primary key, percent integer);
        insert into rates values ('DE', 19), ('FR', 20), ('US', 7), ('JP', 10) on conflict do nothing;
        create table if not exists taxes (order_id text primary key, cents integer)""")

    def rate(country):
        with suppress(*UNAVAILABLE):
            if cached := store.get(f"rate:{country}"):
                return json.loads(cached)["percent"]
        with db.transaction() as sql:
            [percent] = sql("select percent from rates where country = ?", [country]).fetchone()
        with suppress(*UNAVAILABLE):
            store.set(f"rate:{country}", json.dumps({"percent": percent, "cached_at": now()}), ex=60)
        return percent

    def handle(order, _):
        tax = order["cents"] * rate(order["country"]) // 100
        with db.transaction() as sql:
            sql("insert into taxes values (?, ?) on conflict do nothing", [order["id"], tax])

    consume("orders", handle)


if __name__ == "__main__":
    main(leaderboard, directory, taxes)
