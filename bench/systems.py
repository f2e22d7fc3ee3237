#!/usr/bin/env python3
"""Runs the tests of examples/systems, and replaces their rows in bench/records/compatibility.md.

It needs Debian 12, micromamba, pip, and the Debian packages that it names if they are missing. The
exit code is 1 if a calm run does not pass, a seed has no verdict, or a hash does not repeat.
"""

import argparse
import collections
import os
import re
import shutil
import statistics
import subprocess
import sys
from pathlib import Path

from common import CONDA, PACKAGES, PIP, ROOT, debian_version, install_once, log, open_counter

PAGE = ROOT / "bench/records/compatibility.md"
EXAMPLES = ROOT / "examples/systems"

# A package is `NAME` from Debian, `NAME=VERSION` from conda-forge, or `NAME==VERSION` from PyPI.
# The page shows the first one. `bin` is the directory of the programs in a package of conda-forge.
System = collections.namedtuple("System", "packages bin build", defaults=["bin", None])
SYSTEMS = {
    "ceph": System("ceph-mon python3-rados"),
    "consul": System("consul=1.7.3"),
    "dotnet": System("dotnet=10.0.100", "lib/dotnet",
                     "dotnet build -c Release --artifacts-path target --disable-build-servers"),
    "dqlite": System("libdqlite0 go-dqlite"),
    "galera": System("galera-4 mariadb-server rsync python3-pymysql"),
    "garage": System("garage=2.2.0"),
    "kubernetes": System("kubernetes-server=1.34.3 etcd-server openssl"),
    "minio": System("minio-server=2025.01.20.14.49.07"),
    "mongodb": System("mongodb=8.3.7 pymongo==4.15.3"),
    "mysql": System("mysql-server=9.6.0 python3-pymysql"),
    "nats": System("nats-server"),
    "node": System("nodejs"),
    "patroni": System("patroni python3-etcd etcd-server postgresql pgbouncer"),
    "postgres": System("postgresql-15 python3-psycopg2"),
    "pysyncobj": System("pysyncobj==0.3.12"),
    "rabbitmq": System("rabbitmq-server=4.2.5 python3-pika"),
    "redis": System("redis-server"),
    "rocksdb": System("rocksdb-tools libjemalloc2 libtcmalloc-minimal4 libmimalloc2.0"),
    "seaweedfs": System("seaweedfs=4.18 curl"),
    "sqlite": System("libsqlite3-0 python3"),
    "temporal": System("temporalio-cli=1.7.0"),
    "vault": System("vault=2.0.1"),
    "zookeeper": System("libzookeeper-java default-jre-headless python3-kazoo"),
}

# `line` has the seed, the hash, the verdict and the signatures.
Run = collections.namedtuple("Run", "line verdict seconds")


def install(name):
    """Returns the environment in which `protosim` finds the programs of a system."""
    system, environment = SYSTEMS[name], {**os.environ, "PATH": os.defpath}
    for package in system.packages.split():
        if "==" in package:
            install_once(PIP, EXAMPLES / name / "target/packages", package)
        elif "=" in package:
            directory = options.packages.resolve() / package.replace("=", "-")
            install_once(CONDA, directory, package)
            environment["PATH"] = f"{directory / system.bin}:{environment['PATH']}"
    if system.build:
        subprocess.run(system.build.split(), cwd=EXAMPLES / name, check=True,
                       env={**environment, "DOTNET_CLI_TELEMETRY_OPTOUT": "1"})
    return environment


def version(name):
    package, *pinned = re.split("=+", SYSTEMS[name].packages.split()[0])
    return f"`{package}` {pinned[0] if pinned else debian_version(package)}"


def hashes(name, environment, core, count, *flags):
    """Runs the first `count` seeds in a new process on one core."""
    command = ["taskset", "-c", str(core), options.protosim, "hashes", "--seeds", f"0..{count}"]
    runs, last = [], cpu()
    with subprocess.Popen([*command, *flags], cwd=EXAMPLES / name, env=environment, text=True,
                          stdout=subprocess.PIPE) as process:
        for line in process.stdout:
            began, last = last, cpu()
            runs.append(Run(line, line.split()[2], last - began))
            log(f"{' '.join([name, *flags])} on core {core}, {last - began:.1f} s: {line.strip()}")
    if len(runs) < count:
        sys.exit(f"{name}: protosim has exited with {process.returncode}")
    return runs


def measure(name):
    """Returns the cells of a row, and whether the system works in the simulator."""
    environment, cores = install(name), sorted(os.sched_getaffinity(0))
    [calm] = hashes(name, environment, cores[0], 1, "--profile", "calm")
    if calm.verdict != "pass":
        return [f"**{calm.verdict}**", "", "", "", ""], False
    # The cold runs serve as the repetition and as the runs on the last core, too.
    warm = [hashes(name, environment, core, options.seeds) for core in cores[:-1] or cores]
    cold = hashes(name, environment, cores[-1], options.seeds, "--cold")
    equal = sum(len({run.line for run in runs}) == 1 for runs in zip(cold, *warm))
    verdicts = collections.Counter(run.verdict for run in cold)
    # The first seed includes a boot in each process.
    times = [(one.seconds - other.seconds, other.seconds) for one, other in zip(cold, warm[0])][1:]
    cells = [
        calm.verdict,
        *(f"{max(0, statistics.median(column)):.1f}" for column in zip(*times)),
        ", ".join(f"{count} {verdict}" for verdict, count in verdicts.most_common()),
        f"{equal} of {options.seeds}, on {len(cores)} core{'s' if cores[1:] else ''}",
    ]
    return cells, equal == options.seeds and not verdicts["unknown"]


def write(name, cells):
    """Adds or replaces one row. The others keep their last measurement."""
    row = " | ".join([f"| [{name}](../../examples/systems/{name})", version(name), *cells]) + " |\n"
    before, rule, rows, after = re.split(r"(\|---.*\n)((?:\|.*\n)*)", PAGE.read_text(), maxsplit=1)
    others = [it for it in rows.splitlines(keepends=True) if not it.startswith(f"| [{name}]")]
    PAGE.write_text("".join([before, rule, *sorted([row, *others]), after]))
    print(row, end="", flush=True)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("systems", nargs="*", help="all by default",
                    default=sorted(it.parent.name for it in EXAMPLES.glob("*/protosim.toml")))
parser.add_argument("--protosim", default=shutil.which("protosim"), type=os.path.abspath)
parser.add_argument("--packages", type=Path, default=PACKAGES)
parser.add_argument("--seeds", type=int, default=10, help="the number of seeds with faults")
options = parser.parse_args()
if options.seeds < 2:
    parser.error("--seeds must be at least 2, because the first seed includes a boot")
if not options.protosim:
    parser.error("it needs `protosim` on the PATH or in --protosim")
if unknown := [it for it in options.systems if it not in SYSTEMS]:
    parser.error(f"`{unknown[0]}` is not among the systems: {', '.join(SYSTEMS)}")
needed = {it for chosen in options.systems for it in SYSTEMS[chosen].packages.split()}
if missing := sorted(it for it in needed if "=" not in it and not debian_version(it)):
    parser.error(f"packages are missing. Run: apt-get install {' '.join(missing)}")
cpu, broken = open_counter(), []
for chosen in options.systems:
    measured, works = measure(chosen)
    write(chosen, measured)
    if not works:
        broken.append(chosen)
if broken:
    sys.exit(f"these systems do not work as they should: {', '.join(broken)}")
