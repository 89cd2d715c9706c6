"""What a run of the shop costs, and how that grows with its records. BASELINE, an earlier build, adds whole hunts."""

import json
import os
import resource
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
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
            # The hunts run side by side, so that other load slows both down alike.
            with ThreadPoolExecutor() as pool:
                folders = [folder / name / "own", folder / name / "baseline"]
                hunts = pool.map(hunt_seconds, [os.environ["TRIAL"], baseline], [subject, subject], folders)
            print_table({f"CPU-seconds for a hunt of {name}": list(hunts)}, "TRIAL | BASELINE")
