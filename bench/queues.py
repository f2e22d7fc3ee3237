#!/usr/bin/env python3
"""Counts the distinct planned faults that a default sweep of a job queue tries in one minute.

The two executables run at the same time, on one core each, with the same files and empty caches.
It needs redis-server, curl, pip and npm.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from common import ROOT

# For each directory of `examples`, the command that installs its packages.
INSTALL = {
    "celery": f"{sys.executable} -m venv venv && venv/bin/pip install -q 'celery[redis]'",
    "bullmq": "npm install --silent",
    "queues": f"{sys.executable} -m pip install -q --target packages/lib/python 'dramatiq[redis]'"
              " && npm install --silent --prefix packages bullmq ioredis",
}

# Each application's file, and its setting.
APPLICATIONS = {
    "celery": ("celery/protosim.toml", "outbox=yes"),
    "celery-with-bug": ("celery/protosim.toml", "outbox=no"),
    "bullmq": ("bullmq/protosim.toml", "idempotent=yes"),
    "bullmq-with-bug": ("bullmq/protosim.toml", "idempotent=no"),
    "dramatiq-features": ("queues/dramatiq.toml", "packages={work}/queues/packages"),
    "bullmq-features": ("queues/bullmq.toml", "packages={work}/queues/packages"),
}


def install(example):
    copy = options.work / example
    if not copy.exists():
        shutil.copytree(ROOT / "examples" / example, copy)
        subprocess.run(INSTALL[example], shell=True, cwd=copy, check=True)


def sweep(config, setting, executable):
    """Returns the number of faults tried, and a table cell."""
    command = [executable, "--config", config, "sweep", "--set", setting, "--duration", "1m",
               "--jobs", "1"]
    began = time.monotonic()
    with tempfile.TemporaryDirectory() as directory:
        environment = os.environ | {"XDG_CACHE_HOME": directory}
        output = subprocess.run(command, cwd=directory, env=environment, text=True, check=False,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout
    summary = re.search(r"^(\w+) +(\d+) seeds? in", output, re.MULTILINE)
    faults = re.search(r"(\d+) of (\d+) faults tried", output)
    if not (summary and faults):
        sys.exit(f"{executable} has printed no summary for {config}:\n{output}")
    seconds = time.monotonic() - began
    cell = f"{faults[1]} of {faults[2]}, {summary[2]} seeds, `{summary[1]}` after {seconds:.0f} s"
    return int(faults[1]), cell


def absolute(path):
    return Path(path).resolve()


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("earlier", type=absolute, help="the executable to compare with")
parser.add_argument("protosim", type=absolute)
parser.add_argument("--only", nargs="+", choices=APPLICATIONS, default=list(APPLICATIONS))
parser.add_argument("--work", type=absolute, default=ROOT / "target/queues")
options = parser.parse_args()

print("| application | earlier | now | ratio |\n|---|---|---|--:|")
for name in options.only:
    file, setting = APPLICATIONS[name]
    install(Path(file).parent.name)
    run = partial(sweep, options.work / file, setting.format(work=options.work))
    with ThreadPoolExecutor() as pool:
        before, after = pool.map(run, [options.earlier, options.protosim])
    print(f"| {name} | {before[1]} | {after[1]} | {after[0] / max(before[0], 1):.1f} |", flush=True)
