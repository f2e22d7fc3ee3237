#!/usr/bin/env python3
"""Sweeps old releases that were chosen by their dates alone, and prints the failures of each.

docs/results.md has the method and the results, and cases/later-fixes.tsv lists the fixes. The script
knows nothing about any bug, and does not match its failures to those fixes. It needs micromamba,
pip, npm, redis-server and python3-psycopg2.
"""

import argparse
import re
import shutil
from pathlib import Path

from common import PACKAGES, ROOT, log, open_counter, run_with_budget
from releases import install_release

# The first package from 1 July on with a higher version than all before it, unless real-bugs.py or
# an earlier year has it. Round 1 has the years 2022 and 2024, and round 2 has 2023 and 2025.
ROUNDS = {
    1: {"redis-server": ["7.0.12", "7.4.0"], "postgresql": ["14.5", "16.4"],
        "libsqlite": ["3.39.2", "3.46.1"], "bullmq": ["1.86.5", "5.8.4"],
        "rq": ["1.11.0", "2.1.0"], "dramatiq": ["1.14.1", "1.17.1"]},
    2: {"redis-server": ["7.2.0", "7.4.7"], "postgresql": ["15.4", "17.6"],
        "libsqlite": ["3.43.0", "3.50.3"], "bullmq": ["4.2.0", "5.56.1"],
        "rq": ["1.16.0", "2.4.1"], "dramatiq": ["1.15.0", "2.0.0"]},
}

# The tests of each package, with their shares of its budget.
TESTS = {
    "redis-server": {"stores/redis/protosim.toml": 6, "stores/redis/server.toml": 2,
                     "stores/redis/barrier.toml": 1},
    "postgresql": {"stores/postgres/protosim.toml": 1, "stores/postgres/subscription.toml": 1,
                   "stores/postgres/bank.toml": 1},
    "libsqlite": {"stores/sqlite/protosim.toml": 1},
    "bullmq": {"queues/bullmq.toml": 1},
    "rq": {"queues/rq.toml": 1},
    "dramatiq": {"queues/dramatiq.toml": 1},
}

# A newer Redis client could hide a bug, or break an old release.
CLIENTS = {"bullmq": ["ioredis@5.11.1"], "rq": ["redis==5.0.8"], "dramatiq": ["redis==5.0.8"]}

SWEEP = ["sweep", "--seeds", "0..", "--jobs", 1, "--count-failures", "--max-failures", 1_000_000]


def sweep(name, version):
    flags = install_release(f"{name}={version}", options.packages, CLIENTS.get(name))
    # An older commit lacks some tests, so its others share the budget.
    tests = {test: share for test, share in TESTS[name].items()
             if (options.examples / test).exists()}
    if not tests:
        parser.error(f"{options.examples} has no test of {name}")

    # Without a cache from an earlier sweep, each one pays for its own boots.
    directory = options.out / f"{name}-{version}"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)

    for test, share in tests.items():
        command = [options.protosim, "--config", options.examples / test, *flags, *SWEEP]
        budget = options.minutes * 60 * share / sum(tests.values())
        began = cpu()
        summary = run_with_budget(command, directory, cpu, budget)
        (directory / f"{Path(test).stem}.txt").write_text(summary)
        results = re.findall(r"^ +(?:verdicts|failure|also as) .*", summary, re.M)
        print(f"{name} {version}, {test}: {cpu() - began:.0f} core-seconds")
        print("\n".join(results) or summary, flush=True)


def absolute(path):
    return Path(path).resolve()


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("round", type=int, choices=ROUNDS)
parser.add_argument("--only", nargs="+", choices=TESTS, default=list(TESTS), help="these packages")
parser.add_argument("--minutes", type=float, default=5, help="core-minutes for each release")
parser.add_argument("--protosim", type=absolute, default=shutil.which("protosim"))
parser.add_argument("--examples", type=absolute, default=ROOT / "examples")
parser.add_argument("--packages", type=absolute, default=PACKAGES)
parser.add_argument("--out", type=absolute, default=ROOT / "target/blind")
options = parser.parse_args()
if not options.protosim:
    parser.error("it needs `protosim` on the PATH or in --protosim")
cpu = open_counter()
for package in options.only:
    for release in ROUNDS[options.round][package]:
        sweep(package, release)
log(f"The summaries are in {options.out}.")
