#!/usr/bin/env python3
"""Compares the CPU time of an application's first lap with that of commit 8641e299.

Each sweep has an empty cache, and includes its boot and the random seeds among those of the lap.
It needs redis-server, PostgreSQL, curl, pip and npm.
"""

import argparse
import math
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from common import ROOT, open_counter, run_with_budget

# For each example, the command that installs its packages, and the setting that fixes its bug.
EXAMPLES = {
    "celery": (f"{sys.executable} -m venv venv && venv/bin/pip install -q 'celery[redis]'",
               "outbox=yes"),
    "bullmq": ("npm install --silent", "idempotent=yes"),
    "dbos": (f"{sys.executable} -m pip install -q --target packages dbos", "stable_keys=yes"),
}

# That commit shares out the round trips among 15 seeds, of which this is the last.
EARLIER_SEEDS = 48


def sweep(executable, config, setting, seeds):
    """Returns the CPU seconds and the summary."""
    command = [executable, "--config", config, "sweep", "--set", setting, "--seeds", f"0..{seeds}",
               "--jobs", 1, "--count-failures"]
    began = cpu()
    with tempfile.TemporaryDirectory() as directory:
        summary = run_with_budget(command, directory, cpu, math.inf)
    return cpu() - began, summary


def seeds_of_lap(config, setting):
    """The lap has five in six of the first 32 seeds, and a third of the others."""
    _, summary = sweep(options.protosim, config, setting, 1)
    length = int(re.search(r"lap +1 of (\d+) runs", summary)[1])
    seeds = [seed for seed in range(32) if seed % 6 != 2] + list(range(33, 100, 3))
    return seeds[length - 1] + 1


def cells(seconds, summary):
    seeds = re.search(r"(\d+) seeds in", summary)[1]
    tried = re.search(r"(\d+ of \d+) faults tried", summary)[1]
    return f"{seconds:.0f} s, {seeds} seeds, {tried} faults"


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("earlier", type=lambda it: Path(it).resolve(), help="the executable of 8641e299")
parser.add_argument("protosim", type=lambda it: Path(it).resolve())
parser.add_argument("--only", nargs="+", choices=EXAMPLES, default=list(EXAMPLES))
parser.add_argument("--work", type=lambda it: Path(it).resolve(), default=ROOT / "target/lap")
options = parser.parse_args()
cpu = open_counter()

print("| example | 8641e299 | now | ratio |\n|---|---|---|--:|")
for name in options.only:
    install, fix = EXAMPLES[name]
    copy = options.work / name
    if not copy.exists():
        shutil.copytree(ROOT / "examples" / name, copy)
        subprocess.run(install, shell=True, cwd=copy, check=True)
    file = copy / "protosim.toml"
    before = sweep(options.earlier, file, fix, EARLIER_SEEDS)
    after = sweep(options.protosim, file, fix, seeds_of_lap(file, fix))
    if not re.search("lap +complete", after[1]):
        sys.exit(f"the lap of {name} is incomplete:\n{after[1]}")
    print(f"| {name} | {cells(*before)} | {cells(*after)} | {after[0] / before[0]:.2f} |", flush=True)
