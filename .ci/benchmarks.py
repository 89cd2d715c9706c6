"""Runs the benchmarks of `clients.sh --only`. The file move_cost.py is the benchmark `move-cost`."""

import importlib
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
FOLDERS = [ROOT / "broker/server/benches", ROOT / "scenarios/tests/benches"]
TESTS = [ROOT / "broker/server/tests/clients", ROOT / "scenarios/tests/clients"]
NAMES = {file.stem.replace("_", "-"): file.stem for folder in FOLDERS for file in folder.glob("*_cost.py")}


def run(name: str, folder: Path) -> None:
    """Calls the function that has the name of its file. Benchmarks use the clusters and settings of the tests."""
    sys.path.extend(map(str, [*FOLDERS, *TESTS]))
    getattr(importlib.import_module(NAMES[name]), NAMES[name])(folder)
