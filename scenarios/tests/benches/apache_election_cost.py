"""The leader elections per CPU-minute on Apache Kafka, in a quick and wide stress scenario and in a plain one."""

from pathlib import Path

from apache_cost import cpu_seconds
from trials import NEWEST, trial

SCENARIOS = ("dense-quick-storm", "dense-leader-crashes")
SEEDS = 3


def measure(folder: Path, scenario: str, seed: int) -> tuple[int, float]:
    """Returns the elections and the CPU-seconds of a run that has passed `client-progress`."""
    reports = []
    words = ["run", scenario, "--seed", seed, "--kafka", NEWEST, "--no-files"]
    seconds = cpu_seconds(lambda: reports.append(trial(folder, *words)[1]))

    [report] = reports
    [progress] = [check for check in report["checks"] if check["id"] == "client-progress"]
    assert report["verdict"] == "pass" and progress["opportunities"] > 0, f"{scenario}: {report['reasons']} {progress}"
    return report["marks"]["leader-elected"], seconds


def apache_election_cost(folder: Path) -> None:
    # This warms the JVM up.
    measure(folder, SCENARIOS[1], 0)
    rounds = [[measure(folder, scenario, seed) for scenario in SCENARIOS] for seed in range(1, 1 + SEEDS)]
    quick, plain = (
        60 * sum(elections for elections, _ in runs) / sum(seconds for _, seconds in runs)
        for runs in zip(*rounds, strict=True)
    )
    print(f"elections per CPU-minute: {quick:.0f} in {SCENARIOS[0]}, {plain:.0f} in {SCENARIOS[1]}")
    print(f"the ratio is {quick / plain:.1f}")
