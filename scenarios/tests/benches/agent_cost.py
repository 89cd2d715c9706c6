"""The CPU time of runs on Apache Kafka with the probes of the Java agent, and without the agent."""

from functools import partial
from pathlib import Path

from apache_cost import SCENARIO, SEEDS, cpu_seconds, simulate


def agent_cost(folder: Path) -> None:
    (folder / "cost.toml").write_text(SCENARIO)
    # The two kinds take turns, and seed 0 warms their JVMs up.
    pairs = [
        [cpu_seconds(partial(simulate, folder, "run", "--seed", seed, "--no-files", *flags)) for flags in ([], ["--no-agent"])]
        for seed in range(1 + SEEDS)
    ]
    probed, plain = (sum(times) / SEEDS for times in zip(*pairs[1:], strict=True))
    print(f"CPU-s of a run: {probed:.1f} with probes, {plain:.1f} without the agent; the ratio is {probed / plain:.2f}")
