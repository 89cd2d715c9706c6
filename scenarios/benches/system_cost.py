"""What a run of the shop costs, and how that grows with its records."""

import resource
from pathlib import Path

from tables import print_table
from trials import EXAMPLES, shop_path, trial


def system_cost(folder: Path) -> None:
    """Prints CPU times. No figure can fail it, because other load changes them."""
    (folder / "calm.toml").write_text('name = "calm"\n')

    def seconds(records: int) -> float:
        before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        shop = ["--feed", "orders", "--records", records, "--system", EXAMPLES / "shop" / "shop.toml"]
        code, report, _ = trial(folder, "run", "calm.toml", "--seed", 1, *shop, PATH=shop_path())
        assert code == 0, report["reasons"]
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before

    print_table({"CPU-seconds for a run of the shop, with its setup": [seconds(3000), seconds(300)]}, "3,000 records | 300 records")
