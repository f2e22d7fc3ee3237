#!/usr/bin/env python3
"""Searches for published bugs in released programs, and writes the table of docs/real-bugs.md.

It needs Debian 12, micromamba, pip, and the Debian packages that it names if they are missing.
Each test is a file of examples/. This script chooses versions and recognizes symptoms, and tells
the search nothing about the bugs. The defaults take up to five hours on one core.
"""

import argparse
import collections
import ctypes
import json
import os
import re
import shutil
import signal
import statistics
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PAGE = ROOT / "docs/real-bugs.md"
RANGE = 1_000_000

DEBIAN = {"etcd-server": "3.4.23", "nats-server": "2.9.10", "libzookeeper-java": "3.8.0",
          "openjdk-17-jre-headless": "", "python3-kazoo": "", "python3-psycopg2": "",
          "python3-redis": ""}

# `affected` and `control` are a package with a version, flags, or both. `symptom` matches the
# property and the message of a failure, and `cause` the steps of its shrunk scenario.
Row = collections.namedtuple("Row", "bug test affected control symptom cause", defaults=[""])
HISTORY = "^linearizable"
SQLITE = "^(strict serializable|forbidden-log|requests-answered|no-crash)"
ROWS = {
    1: Row("Redis with Sentinel loses acknowledged writes, by design", "sentinel/protosim.toml",
           "redis-server=8.8.0", "redis-server=8.8.0 --set wait=2", HISTORY),
    2: Row("Redis 10737: an acknowledged `SAVE` is lost", "systems/redis/snapshots.toml",
           "redis-server=7.0.0", "redis-server=7.0.11", "^durable.*`command SAVE` succeeded"),
    3: Row("Redis 11004: older writes are gone, newer ones stay", "systems/redis/protosim.toml",
           "redis-server=7.0.4", "redis-server=7.0.11", "^durable.*which came later"),
    4: Row("Redis 11973: `everysec` loses old writes", "systems/redis/protosim.toml",
           "redis-server=7.0.10", "redis-server=7.0.11", "^durable.*old at the stop"),
    5: Row("PostgreSQL: `SERIALIZABLE` allows G2-item", "systems/postgres/protosim.toml",
           "postgresql=12.3", "postgresql=13.2", "^serializable"),
    6: Row("etcd 14370: a single member loses an acknowledged put", "etcd/single.toml",
           "etcd=3.4.16", "etcd-server=3.4.23", HISTORY),
    7: Row("etcd 17780: the revision decreases", "etcd/single.toml",
           "etcd-server=3.4.23 --set model=watch", None,
           "^ordered-changes (revision|.*began later)", "compaction"),
    8: Row("etcd 18089: a watch misses a deletion", "etcd/single.toml",
           "etcd-server=3.4.23 --set model=watch", None,
           "^ordered-changes.*although it began at", "compaction"),
    9: Row("SQLite: recovery loses commits after a rollback to a savepoint",
           "systems/sqlite/protosim.toml", "libsqlite=3.50.1", "libsqlite=3.50.2", SQLITE, "kill"),
    10: Row("SQLite: a reset of the WAL loses commits", "systems/sqlite/protosim.toml",
            "libsqlite=3.51.2", "libsqlite=3.53.0", SQLITE, "stall"),
    11: Row("PySyncObj 169: a leader commits entries of older terms",
            "systems/pysyncobj/protosim.toml", "pysyncobj=0.3.11", "pysyncobj=0.3.12", HISTORY),
    12: Row("Consul: default reads are stale, by design", "systems/consul/protosim.toml",
            "consul=1.7.3", "consul=1.7.3 --set reads=consistent", HISTORY),
    13: Row("NATS JetStream loses acknowledged messages, by design", "systems/nats/protosim.toml",
            "nats-server=2.9.10", "nats-server=2.9.10 --faults kill", HISTORY),
    14: Row("ZooKeeper does not start: its first snapshot is never synced",
            "systems/zookeeper/single.toml", "libzookeeper-java=3.8.0",
            "libzookeeper-java=3.8.0 --set rehearsal=yes", "^no-crash.*No snapshot found"),
}


def open_counter():
    """Counts the CPU time of all descendants. `getrusage` would miss the simulated programs."""
    software, task_clock, inherit_and_exclude_kernel, perf_event_open = 1, 1, 0b100010, 298
    attributes = struct.pack("IIQ24xQ16x", software, 64, task_clock, inherit_and_exclude_kernel)
    counter = ctypes.CDLL(None).syscall(perf_event_open, attributes, 0, -1, -1, 0)
    if counter < 0:
        sys.exit("cannot count CPU time: set the sysctl kernel.perf_event_paranoid to 2 or less")
    return lambda: int.from_bytes(os.read(counter, 8), "little") / 1e9


def require_debian(name):
    query = ["dpkg-query", "--show", "--showformat=${db:Status-Status} ${Version}", name]
    found = subprocess.run(query, capture_output=True, text=True, check=False).stdout
    if not found.startswith(f"installed {DEBIAN[name]}"):
        sys.exit(f"{name} {DEBIAN[name]} is missing. Run: apt-get install {' '.join(DEBIAN)}")


def install(subject):
    """Installs the package of a subject, and returns the flags that select it."""
    package, *flags = subject.split()
    name, version = package.split("=")
    directory = options.packages.resolve() / f"{name}-{version}"
    if name in DEBIAN:
        return flags
    if name == "pysyncobj":
        command = [sys.executable, "-m", "pip", "install", "-q", "--target", directory,
                   f"{name}=={version}"]
        setting = f"packages={directory}"
    else:
        command = ["micromamba", "create", "-qy", "-c", "conda-forge", "-p", directory, package]
        setting = f"lib={directory}/lib" if name == "libsqlite" else f"bin={directory}/bin"
    if not directory.exists():
        subprocess.run(command, check=True)
    return ["--set", setting, *flags]


def protosim(arguments, budget=float("inf")):
    """Runs a command, and interrupts it after `budget` core-seconds. Returns its last record."""
    end = cpu() + budget
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
        process = subprocess.Popen([options.protosim, *arguments, "--format", "json"],
                                   stdout=output, stderr=errors, cwd=options.out)
        while process.poll() is None:
            if cpu() > end:
                process.send_signal(signal.SIGINT)
                end = float("inf")
            try:
                process.wait(0.25)
            except subprocess.TimeoutExpired:
                pass
        output.seek(0)
        errors.seek(0)
        lines = output.read().splitlines()
        if process.returncode == 2 or not lines:
            sys.exit(errors.read())
    return json.loads(lines[-1])


def shrink(flags, failure, shrunk):
    """Shrinks a failure, replays it twice, and returns the record of that."""
    record = protosim([*flags, "shrink", failure, "--to", shrunk, "--jobs", "1"], options.shrink)
    runs = [protosim([*flags, "replay", shrunk]) for _ in range(2)]
    if runs[0]["trace_hash"] != runs[1]["trace_hash"] or runs[0]["exit_code"] == 0:
        sys.exit(f"{shrunk} does not replay")
    return record


Search = collections.namedtuple("Search", "seconds shrunk runs unknown others")


def search(name, row, subject, first, budget):
    """Sweeps from the seed `first` on, until the failure of the row shows or the budget is spent.
    The time includes all boots and all other failures, but no shrinking."""
    flags = ["--config", ROOT / "examples" / row.test, *install(subject)]
    directory = options.out / name
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    known, others = directory / "known", set()
    known.touch()
    seconds, seed, unknown = 0, first, 0
    while seconds < budget:
        out, began = directory / str(seed), cpu()
        sweep = ["sweep", "--seeds", f"{seed}..{first + RANGE}", "--max-failures", "1", "--jobs",
                 "1", "--shrink", "0s", "--no-regressions", "--known", known, "--out", out]
        record = protosim([*flags, *sweep], budget - seconds)
        seconds, seed = seconds + cpu() - began, seed + record["seeds"]
        unknown += record["unknown"]
        for finding in (it for it in record["findings"] if "known" not in it):
            if not re.search(row.symptom, f"{finding['property']} {finding['message']}", re.S):
                others.add(finding["property"])
                known.write_text(f"{known.read_text()}{finding['signature']} another failure\n")
                continue
            [failure] = (out / "failures").glob(f"*{seed - 1}*")
            shrunk = shrink(flags, failure, out / "shrunk.json")
            if row.cause in json.dumps(json.loads((out / "shrunk.json").read_text())["steps"]):
                return Search(seconds, shrunk, seed - first, unknown, others)
            others.add(finding["property"])
    return Search(seconds, None, seed - first, unknown, others)


def label(subject):
    package, _, flags = subject.partition(" ")
    return package.split("=")[1] + (f" `{flags}`" if flags else "")


def remarks(searches):
    others = sorted(set().union(*(it.others for it in searches)))
    unknown = sum(it.unknown for it in searches)
    return "".join([f"; also {', '.join(f'`{it}`' for it in others)}" if others else "",
                    f"; {unknown} without a verdict" if unknown else ""])


def measure(number, row):
    """The cells of a row of the table."""
    searches = [search(f"{number}-{place}", row, row.affected, (place + 1) * RANGE, options.budget)
                for place in range(options.ranges)]
    times = [f"{it.seconds:.1f}" if it.shrunk else f"> {options.budget}" for it in searches]
    median = statistics.median_high(it.seconds if it.shrunk else float("inf") for it in searches)
    found = f"**{median:.1f}**" if median < float("inf") else "**missed**"
    sizes = [(it.shrunk["faults"], it.shrunk["requests"]) for it in searches if it.shrunk]
    control = "no fixed package"
    if row.control:
        result = search(f"{number}-control", row, row.control, RANGE, options.control)
        verdict = "**fails too** within" if result.shrunk else f"not in {result.runs:,} runs,"
        control = f"{label(row.control)}: {verdict} {result.seconds:.0f} s{remarks([result])}"
    return [str(number), f"[{row.bug}](../examples/{row.test})", label(row.affected),
            f"{found} ({', '.join(times)}){remarks(searches)}",
            "{} + {}".format(*min(sizes)) if sizes else "", control]


def write(number, cells):
    """Replaces one row of the table. The others keep their last measurement."""
    line = f"| {' | '.join(cells)} |"
    print(line, flush=True)
    PAGE.write_text(re.sub(rf"^\| {number} \| .*$", lambda _: line, PAGE.read_text(), 1, re.M))


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("rows", nargs="*", type=int, default=list(ROWS), help="all by default")
parser.add_argument("--protosim", default=shutil.which("protosim"), type=os.path.abspath)
parser.add_argument("--budget", type=int, default=300, help="core-seconds for a range of seeds")
parser.add_argument("--ranges", type=int, default=3, help="how many ranges of seeds")
parser.add_argument("--control", type=int, default=300, help="core-seconds for a control")
parser.add_argument("--shrink", type=int, default=60, help="core-seconds to shrink a failure")
parser.add_argument("--packages", type=Path, default=ROOT / "target/real-bugs/packages")
parser.add_argument("--out", type=lambda it: Path(it).resolve(), default=ROOT / "target/real-bugs")
options = parser.parse_args()
if not options.protosim or not set(options.rows) <= set(ROWS):
    parser.error("it needs `protosim` on the PATH or in --protosim, and rows from 1 to 14")
for debian_package in DEBIAN:
    require_debian(debian_package)
options.out.mkdir(parents=True, exist_ok=True)
cpu = open_counter()
for chosen in options.rows:
    write(chosen, measure(chosen, ROWS[chosen]))
