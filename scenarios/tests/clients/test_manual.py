"""Runs the commands of the tutorial and the README, and compares the output that they show; a part of clients.py.

Shown lines must appear in their order. `...` stands for any text, and a number for any number, except in counts of checks.
"""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

from applications import EXAMPLES, ROOT
from testbed import BROKER, TALLY, expect, until

SHORTER = {"--time 10m": "--seeds 10", "--seeds 500": "--seeds 10", " --open": ""}
# What each server prints when it is ready.
SERVERS = {"broker dev": "are ready", "trial serve": "Ctrl+C"}
LOSSES = ("acks-1-power-loss",)


def compare(shown, printed):
    rest = " ".join(printed.split())
    for line in shown.splitlines():
        pattern = ".*?".join(re.escape(" ".join(part.split())) for part in line.split("..."))
        found = re.search(pattern if " checks " in line else re.sub(r"\d(,?\d)*", r"[\\d,]+", pattern), rest)
        expect(found, "this line is missing:", line, "\n", printed)
        rest = rest[found.end():]


def runs(folder, command, shown):
    programs = [Path(program).parent for program in (os.environ["TRIAL"], BROKER, sys.executable)]
    env, log = {**os.environ, "PATH": os.pathsep.join([*map(str, programs), os.environ["PATH"]])}, folder / "printed"
    with log.open("w") as out:
        process = subprocess.Popen(f"exec {command}", shell=True, cwd=folder, env=env, stdin=subprocess.DEVNULL, stdout=out, stderr=out)
    try:
        if command in SERVERS:
            until(120, "it is ready", lambda: SERVERS[command] in log.read_text() or log.read_text())
            process.send_signal(signal.SIGTERM)
        code = process.wait(1800)
    finally:
        process.kill()
    compare(shown, log.read_text())
    # Nobody has used the served cluster, so that run is inconclusive.
    wanted = 11 if command == "trial serve" else 10 if shown.startswith("FAIL") or any(name in command for name in LOSSES) else 0
    expect(code == wanted, "exit code", code, log.read_text()[-1500:])


def follow(folder, page, is_sample):
    text = (ROOT / page).read_text()
    for name, content in re.findall(r"ave \w+ as `(\S+)`:\n\n```\w+\n(.*?)```", text, re.DOTALL):
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(content)
    # Other stages run the commands of cargo.
    for command, shown in re.findall(r"^\$ ((?:trial|broker) [^#\n]*).*\n((?:[^$`].*\n)*)", text, re.MULTILINE):
        if not is_sample or (shown and "--kafka" not in command):
            short = re.sub("|".join(SHORTER), lambda found: SHORTER[found[0]], command.strip())
            TALLY.check(f"{page}: {short}", runs, folder, short, shown)


def manual_checks(folder, is_sample):
    follow(folder, "docs/TUTORIAL.md", is_sample)
    program = (EXAMPLES / "applications" / "billing_once.py").read_text()
    (folder / "app.py").write_text(program.replace('"orders"', '"in"').replace('"invoices"', '"out"'))
    (folder / "test_cluster.py").write_text(
        "import os, confluent_kafka\n"
        "def test_topic():\n"
        "    client = confluent_kafka.Producer({'bootstrap.servers': os.environ['KAFKA_BOOTSTRAP_SERVERS']})\n"
        "    assert len(client.list_topics(timeout=60).topics['orders'].partitions) == 3\n"
    )
    follow(folder, "README.md", is_sample)
