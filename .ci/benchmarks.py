"""Runs the benchmarks of `clients.sh --only`. The file move_cost.py is the benchmark `move-cost`."""

import argparse
import importlib
import shutil
import signal
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
FOLDERS = [ROOT / "broker/server/benches", ROOT / "scenarios/tests/benches"]
TESTS = [ROOT / "broker/server/tests/clients", ROOT / "scenarios/tests/clients"]
NAMES = {file.stem.replace("_", "-"): file.stem for folder in FOLDERS for file in folder.glob("*_cost.py")}


def run(name: str) -> None:
    """Calls the function that has the name of its file."""
    folder = Path(tempfile.mkdtemp(prefix=f"{name}-"))
    try:
        getattr(importlib.import_module(NAMES[name]), NAMES[name])(folder)
    except Exception as error:
        error.add_note(f"The data and the logs are in {folder}.")
        raise
    shutil.rmtree(folder, ignore_errors=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", required=True, help="the benchmarks to run, separated by commas")
    names = parser.parse_args().only.split(",")
    if unknown := set(names) - NAMES.keys():
        parser.error(f"there is no benchmark `{min(unknown)}`; choose from {', '.join(sorted(NAMES))}")

    # The background jobs of a shell ignore SIGINT, and the measured programs would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    # Benchmarks use the clusters and settings of the tests.
    sys.path.extend(map(str, [*FOLDERS, *TESTS]))
    for name in names:
        run(name)


if __name__ == "__main__":
    main()
