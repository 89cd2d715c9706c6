"""What a run of the shop costs, and how that grows with its records. BASELINE, an earlier build, adds whole hunts."""

import json
import os
import resource
import shutil
import subprocess
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from pathlib import Path

from tables import print_table
from trials import EXAMPLES, PROGRAMS, shop_path, trial

SHOP = ["--feed", "orders", "--system", str(EXAMPLES / "shop" / "shop.toml")]
NODE = ["--copies", "orders:invoices", "--", "node", str(PROGRAMS / "kafkajs_billing.js")]


def hunt_seconds(program: str, subject: list[str], folder: Path) -> float:
    """Returns the CPU time of a passing hunt, with that of all its processes."""
    folder.mkdir(parents=True)
    command = [program, "--format", "json", "--progress", "none", "hunt", "--simulated", "--jobs", "1", *subject]
    with (folder / "hunt.json").open("w") as output:
        hunt = subprocess.Popen(command, cwd=folder, stdout=output, env={**os.environ, "PATH": shop_path()})
    _, status, usage = os.wait4(hunt.pid, 0)
    hunt.returncode = os.waitstatus_to_exitcode(status)

    report = (folder / "hunt.json").read_text()
    assert hunt.returncode == 0 and json.loads(report)["runs"] == 51, report[:2000]
    return usage.ru_utime + usage.ru_stime


def side_by_side(programs: list[str], subject: list[str], folder: Path) -> list[float]:
    """Returns the CPU time of each program's hunt. They run at once, so that other load slows them down alike."""
    with ThreadPoolExecutor() as pool:
        hunts = [pool.submit(hunt_seconds, program, subject, folder / str(index)) for index, program in enumerate(programs)]
        wait(hunts, return_when=FIRST_COMPLETED)
        # Cores can share their execution units, so the slower hunt would speed up beside an idle one.
        while not all(hunt.done() for hunt in hunts):
            pass
    return [hunt.result() for hunt in hunts]


def system_cost(folder: Path) -> None:
    """Prints CPU times. No figure can fail it, because other load changes them."""
    (folder / "calm.toml").write_text('name = "calm"\n')

    def seconds(records: int) -> float:
        before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        code, report, _ = trial(folder, "run", "calm.toml", "--seed", 1, "--records", records, *SHOP, PATH=shop_path())
        assert code == 0, report["reasons"]
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before

    print_table({"CPU-seconds for a run of the shop, with its setup": [seconds(3000), seconds(300)]}, "3,000 records | 300 records")

    if baseline := os.environ.get("BASELINE"):
        shutil.copytree(EXAMPLES / "spring", folder / "spring")
        subprocess.run(["mvn", "-B", "-q", "package"], cwd=folder / "spring", check=True)
        spring = ["--input", str(folder / "spring" / "orders.jsonl"), "--system", str(folder / "spring" / "orders.toml")]
        for name, subject in {"the Spring Boot example": spring, "the shop": SHOP, "a KafkaJS service": NODE}.items():
            hunts = side_by_side([os.environ["TRIAL"], baseline], subject, folder / name)
            print_table({f"CPU-seconds for a hunt of {name}": hunts}, "TRIAL | BASELINE")
