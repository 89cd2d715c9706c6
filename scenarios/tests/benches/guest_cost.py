"""What `trial hunt` costs, beside a hunt in real time."""

import re
import sys
import time
from pathlib import Path

from tables import print_table
from trials import COPIES, ROOT, trial


def guest_cost(folder: Path) -> None:
    """Prints wall times for the manual's program. No figure can fail it, because other load changes them."""
    manual = (ROOT / "docs" / "TUTORIAL.md").read_text()
    (folder / "billing.py").write_text(re.findall(r"```python\n(.*?)```", manual, re.DOTALL)[0])
    (folder / "calm.toml").write_text('name = "calm"\n')

    def seconds(*arguments: object) -> float:
        began = time.monotonic()
        trial(folder, *arguments)
        return time.monotonic() - began

    hunt = ["--runs", 50, *COPIES, "at-least-once", "--", sys.executable, "billing.py"]
    waits = "from confluent_kafka import Consumer; import os; " \
        "c = Consumer({'bootstrap.servers': os.environ['KAFKA_BOOTSTRAP_SERVERS'], 'group.id': 'g'}); c.subscribe(['t']); c.poll(300)"
    print_table({
        "seconds for a hunt of 50 runs": [seconds("hunt", *hunt), seconds("hunt", "--real-time", *hunt)],
        "seconds for a consumer's timeout of five minutes":
            [seconds("run", "calm.toml", "--topic", "t", "--", sys.executable, "-c", waits), None],
    }, "simulated | `--real-time`")
