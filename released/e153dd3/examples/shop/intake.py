"""Posts the orders of a topic to the api, two requests at a time."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection, HTTPException

from shop import batches


def post(orders: list[int]) -> None:
    """Tries until the api has confirmed them. It can get an order twice, because an answer can be lost."""
    while True:
        connection = HTTPConnection("api", 8080, timeout=10)
        try:
            connection.request("POST", "/orders", json.dumps(orders))
            if connection.getresponse().status == 204:
                return
        except (OSError, HTTPException) as error:
            print(f"orders {orders}: {error!r}", flush=True)
        finally:
            connection.close()
        time.sleep(2)


with ThreadPoolExecutor(2) as pool:
    for batch in batches("intake", "orders", 100):
        list(pool.map(post, (batch[start:start + 10] for start in range(0, len(batch), 10))))
