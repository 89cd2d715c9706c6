"""The CPU time of a run of a Python client, beside its replays. BASELINE, a build that records nothing, adds its run."""

import os
import subprocess
import sys
from functools import partial
from pathlib import Path

from apache_cost import cpu_seconds
from trials import COPIES, EXAMPLES, PROGRAMS

SEEDS = 10


def replay_cost(folder: Path) -> None:
    own, baseline = os.environ["TRIAL"], os.environ.get("BASELINE")
    command = ["--", sys.executable, str(EXAMPLES / "applications" / "billing.py")]
    totals: dict[str, float] = {}
    for seed in map(str, range(SEEDS)):
        run = ["run", str(PROGRAMS / "faults.toml"), "--seed", seed, "--restarts", "3", *COPIES, "at-least-once", "--out"]
        lines = {
            "run": [own, *run, seed, *command],
            "pack": [own, "pack", seed, "--out", f"{seed}.tar"],
            "replay": [own, "replay", seed, *command],
            "replay --bundle": [own, "replay", "--bundle", f"{seed}.tar", *command],
        }
        if baseline:
            lines["run of BASELINE"] = [baseline, *run, f"baseline-{seed}", *command]
        for name, line in lines.items():
            seconds = cpu_seconds(partial(subprocess.run, line, cwd=folder, capture_output=True, check=True))
            totals[name] = totals.get(name, 0) + seconds

    for name, total in totals.items():
        print(f"{name}: {total / SEEDS:.3f} CPU-s, {total / totals['run']:.2f} times a run")
