"""Runs `trial hunt --simulated` on each mistake and its twin. Arguments after `--` go to each hunt.

The variable TRIAL names the program. The services run with the Python that runs this script.
"""

import argparse
import csv
import importlib.util
import json
import os
import resource
import shlex
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
PASSED, FAILED, INCONCLUSIVE = 0, 10, 11
RESULTS = {
    "mistake": {PASSED: "missed", FAILED: "found", INCONCLUSIVE: "inconclusive"},
    "twin": {PASSED: "passed", FAILED: "FAILED", INCONCLUSIVE: "INCONCLUSIVE"},
}
LINE = "{:<20} {:<8} {:<13} {:>5} {:>7}  {}"


@dataclass(frozen=True)
class Mistake:
    """A row of mistakes.tsv."""

    name: str
    library: str
    kind: str
    program: str
    sentence: str
    source: str
    flags: str
    aside: str


@dataclass(frozen=True)
class Hunt:
    """The result of one `trial hunt`."""

    exit_code: int
    checks: list[str]
    runs: int
    cpu_seconds: float


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="the mistakes to score; default: all")
    parser.add_argument("--only", choices=["mistakes", "twins"], help="leaves out the other half")
    parser.add_argument("--aside", choices=["include", "only"], help="scores the mistakes that are held aside")
    parser.add_argument("--out", type=Path, default=Path("target/trial-mistakes"), help="default: %(default)s")

    end = sys.argv.index("--") if "--" in sys.argv else len(sys.argv)
    options = parser.parse_intermixed_args(sys.argv[1:end])
    options.hunt_arguments = sys.argv[end + 1 :]
    options.out = options.out.resolve()

    trial = shutil.which(os.environ.get("TRIAL", "trial"))
    if trial is None:
        parser.error("cannot find trial; set TRIAL to its path")
    options.trial = os.path.abspath(trial)

    # A service that cannot start would count as found.
    if not all(importlib.util.find_spec(module) for module in ["confluent_kafka", "kafka"]):
        parser.error("this Python needs confluent-kafka and kafka-python; see README.md")

    known = [] if options.aside == "only" else read_table(HERE)
    if options.aside:
        known += read_table(HERE / "aside")
    names = [mistake.name for mistake in known]
    for name in options.names:
        if name not in names:
            parser.error(f"unknown mistake {name}; expected one of {', '.join(names)}")
    options.mistakes = [mistake for mistake in known if mistake.name in (options.names or names)]
    return options


def read_table(folder: Path) -> list[Mistake]:
    with (folder / "mistakes.tsv").open(newline="") as table:
        return [Mistake(**row) for row in csv.DictReader(table, delimiter="\t")]


def twin_arguments(mistake: Mistake, out: Path) -> list[str]:
    """Returns the flags and the command of the twin. It builds a program in Go first."""
    flags = [flag.replace("{python}", shlex.quote(sys.executable)) for flag in shlex.split(mistake.flags)]
    if mistake.library != "franz-go":
        return [*flags, "--", sys.executable, "-B", "-m", mistake.program.replace("/", ".")]

    binary = str(out / "bin" / mistake.program)
    build = ["go", "build", "-buildvcs=false", "-o", binary, f"./{mistake.program}"]
    subprocess.run(build, cwd=HERE, env={**os.environ, "CGO_ENABLED": "0"}, check=True)
    return [*flags, "--", binary]


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run_hunt(mistake: Mistake, role: str, options: argparse.Namespace) -> Hunt:
    folder = options.out / f"{mistake.name}-{role}"
    arguments = [*options.hunt_arguments, *twin_arguments(mistake, options.out)]
    if role == "mistake":
        arguments = ["--fail-fast", "--tries", "1", *arguments, mistake.name]
    command = [options.trial, "hunt", "--simulated", "--format", "json", "--out", str(folder), *arguments]

    before = children_cpu_seconds()
    process = subprocess.run(command, cwd=HERE, capture_output=True, text=True, check=False)
    cpu_seconds = children_cpu_seconds() - before
    folder.with_suffix(".json").write_text(process.stdout)
    folder.with_suffix(".log").write_text(f"{shlex.join(command)}\n{process.stderr}")

    if process.returncode not in RESULTS[role]:
        print(process.stderr or process.stdout, file=sys.stderr)
        return Hunt(process.returncode, [], 0, cpu_seconds)

    report = json.loads(process.stdout)
    checks = sorted({failure["check"] for failure in report["failures"]})
    return Hunt(process.returncode, checks, report["runs"], cpu_seconds)


def score(role: str, options: argparse.Namespace) -> list[Hunt]:
    """Prints a line for each row, and returns the hunts. Twins with the same program and flags share one."""
    hunts: dict[str, Hunt] = {}
    for mistake in options.mistakes:
        key = mistake.name if role == "mistake" else f"{mistake.program} {mistake.flags}"
        is_shared = key in hunts
        if not is_shared:
            hunts[key] = run_hunt(mistake, role, options)

        hunt = hunts[key]
        result = RESULTS[role].get(hunt.exit_code, f"ERROR {hunt.exit_code}")
        cost = "shared" if is_shared else f"{hunt.cpu_seconds:.1f}"
        print(LINE.format(mistake.name, role, result, hunt.runs, cost, ", ".join(hunt.checks) or "-"), flush=True)
    return list(hunts.values())


def print_total(label: str, hunts: list[Hunt], exit_code: int) -> None:
    if not hunts:
        return

    count = sum(hunt.exit_code == exit_code for hunt in hunts)
    runs = sum(hunt.runs for hunt in hunts)
    cpu_seconds = sum(hunt.cpu_seconds for hunt in hunts)
    print(f"{count} of {len(hunts)} {label}, in {runs} runs and {cpu_seconds:.1f} CPU seconds")


def main() -> int:
    options = parse_options()
    options.out.mkdir(parents=True, exist_ok=True)

    print(LINE.format("name", "program", "result", "runs", "CPU s", "failed check"), flush=True)
    mistakes = [] if options.only == "twins" else score("mistake", options)
    twins = [] if options.only == "mistakes" else score("twin", options)

    print()
    print_total("mistakes found", mistakes, FAILED)
    print_total("different twins passed", twins, PASSED)

    has_error = any(hunt.exit_code not in RESULTS["mistake"] for hunt in mistakes)
    return 1 if has_error or any(hunt.exit_code != PASSED for hunt in twins) else 0


if __name__ == "__main__":
    sys.exit(main())
