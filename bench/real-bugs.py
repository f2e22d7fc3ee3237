#!/usr/bin/env python3
"""Searches for published bugs in released programs, and updates bench/records/real-bugs.md.

It needs Debian 12, micromamba, pip, npm, redis-server, and the Debian packages that it names if
they are missing. Each test is a file of examples/. This script chooses versions and recognizes
symptoms, and tells the search nothing about the bugs. The defaults take about two hours on one
core. With 0 for --ranges or --control, that column of the table stays as it is. A search for all
rows also writes the table of what each search costs and finds. With --newest, it sweeps the newest
releases instead, which takes six hours. With --against, it prints the times of two executables,
which take turns, and changes no page.
"""

import argparse
import collections
import json
import lzma
import math
import os
import re
import shlex
import shutil
import statistics
import subprocess
import sys
import urllib.request
from pathlib import Path

from common import PACKAGES, ROOT, debian_version, log, open_counter, run_with_budget
from releases import PYTHON_QUEUES, install_release
from search_costs import SearchCosts

PAGE = ROOT / "bench/records/real-bugs.md"
SEARCHES_MARK = "<!-- table of searches -->"
RANGE = 1_000_000

DEBIAN = {"etcd-server": "3.4.23", "nats-server": "2.9.10", "libzookeeper-java": "3.8.0",
          "openjdk-17-jre-headless": "", "postgresql-15": "", "python3-kazoo": "", "python3-psycopg2": "",
          "python3-redis": ""}

# `affected` and `control` are a package with a version, flags, or both. `symptom` matches the
# property and the place of a failure. Its scenario must have one of the faults in `needs`, and
# none of those in `unless`. Its report must match `says`.
Row = collections.namedtuple("Row", "bug test affected control symptom needs unless says",
                             defaults=[(), (), ""])
HISTORY = "^linearizable"
SQLITE = "^(strict serializable|no-forbidden-log|requests-answered|no-crash)"
ROWS = {
    1: Row("Redis with Sentinel loses acknowledged writes, by design", "sentinel/protosim.toml",
           "redis-server=8.8.0", "redis-server=8.8.0 --set wait=2", HISTORY),
    2: Row("Redis 10737: an acknowledged `SAVE` is lost", "systems/redis/snapshots.toml",
           "redis-server=7.0.0", "redis-server=7.0.11", "^durable.*after a command"),
    3: Row("Redis 11004: older writes are gone, newer ones stay", "systems/redis/protosim.toml",
           "redis-server=7.0.4", "redis-server=7.0.11", "^durable.*a hole"),
    4: Row("Redis 11973: `everysec` loses old writes", "systems/redis/protosim.toml",
           "redis-server=7.0.10", "redis-server=7.0.11", "^durable.*an old write"),
    5: Row("PostgreSQL: `SERIALIZABLE` allows G2-item", "systems/postgres/protosim.toml",
           "postgresql=12.3", "postgresql=13.2", "^serializable"),
    6: Row("etcd 14370: a single member loses an acknowledged put", "etcd/single.toml",
           "etcd=3.4.16", "etcd-server=3.4.23", HISTORY),
    7: Row("etcd 17780: the revision decreases", "etcd/single.toml",
           "etcd-server=3.4.23 --set model=watch", None,
           "^ordered-changes.*revisions"),
    8: Row("etcd 18089: a watch misses a deletion", "etcd/single.toml",
           "etcd-server=3.4.23 --set model=watch", None,
           "^ordered-changes.*a watch"),
    9: Row("SQLite: recovery loses commits after a rollback to a savepoint",
           "systems/sqlite/protosim.toml", "libsqlite=3.50.1", "libsqlite=3.50.2", SQLITE,
           # Both versions have the next bug too, which has the same symptoms.
           unless=["stall"]),
    10: Row("SQLite: a reset of the WAL loses commits", "systems/sqlite/protosim.toml",
            "libsqlite=3.51.2", "libsqlite=3.53.0", SQLITE),
    11: Row("PySyncObj 169: a leader commits entries of older terms",
            "systems/pysyncobj/protosim.toml", "pysyncobj=0.3.11", "pysyncobj=0.3.12", HISTORY),
    12: Row("Consul: default reads are stale, by design", "systems/consul/protosim.toml",
            "consul=1.7.3", "consul=1.7.3 --set reads=consistent", HISTORY,
            # A new leader gives stale answers too, for another reason.
            needs=["pause", "sleep"]),
    13: Row("NATS JetStream loses acknowledged messages, by design", "systems/nats/protosim.toml",
            "nats-server=2.9.10", "nats-server=2.9.10 --only-faults kill", HISTORY),
    14: Row("ZooKeeper does not start: its first snapshot is never synced",
            "systems/zookeeper/single.toml", "libzookeeper-java=3.8.0",
            "libzookeeper-java=3.8.0 --set rehearsal=yes", "^no-crash.*No snapshot found"),
    15: Row("APScheduler 1083: the scheduler stops", "queues/apscheduler.toml",
            "apscheduler=3.11.0", None, "^jobs-complete"),
    16: Row("SAQ 162: no more jobs run", "queues/saq.toml", "saq=0.16.3", "saq=0.26.4",
            "^jobs-complete"),
    17: Row("Dramatiq 527: a delayed job never runs", "queues/dramatiq.toml", "dramatiq=1.14.0",
            None, "^no-lost-jobs", needs=["outage"], says=r"default\.DQ"),
    18: Row("BullMQ 2466: a worker takes no more jobs", "queues/bullmq.toml", "bullmq=5.4.2",
            "bullmq=6.9.0", "^jobs-complete"),
    19: Row("BullMQ 4585: a worker takes no more jobs", "queues/bullmq.toml", "bullmq=6.1.2",
            "bullmq=6.9.0", "^jobs-complete"),
    20: Row("RQ 1553: a job is lost", "queues/rq.toml", "rq=1.12.0", None, "^no-lost-jobs",
            says=r"Its state:\s+(JobStatus.)?(queued|QUEUED)"),
    21: Row("RQ 2061: a healthy job is marked as failed", "queues/rq.toml", "rq=1.16.1",
            "rq=2.0.0", "^accurate-job-status", says="stuck in intermediate queue"),
    22: Row("Celery 8091: a worker takes no more jobs", "queues/celery.toml", "celery=5.3.6", None,
            "^jobs-complete"),
    23: Row("Redis: with I/O threads, `appendfsync always` replies before it syncs",
            "stores/redis/protosim.toml", "redis-server=8.8.0",
            "redis-server=8.8.0 --set io_threads=1", r"^durable .after a power loss\)"),
    24: Row("Redis: a hash differs after a clean restart", "stores/redis/protosim.toml",
            "redis-server=8.8.0", "valkey-server=9.1.0", "^same-after-restart .keys/hash"),
    25: Row("Redis Cluster: an acknowledged change of the configuration is lost",
            "stores/redis/cluster.toml", "redis-server=8.8.0",
            "redis-server=8.8.0 --set 'then=CLUSTER SAVECONFIG'", "^durable .(?!after a kill|a hole)"),
    26: Row("SQLite: a finished backup is empty after a power loss", "stores/sqlite/protosim.toml",
            "libsqlite=3.54.1", "libsqlite=3.54.1 --set backup_synchronous=extra",
            "^durable .after restoring"),
}

# Each system has a package without a version, and tests with their flags. `unstable/` is Debian's.
# The flags turn off what is lost by design, and row 26.
NEWEST = {
    "Redis": ("redis-server", ["systems/redis/protosim.toml", "systems/redis/snapshots.toml",
                               "sentinel/protosim.toml --set wait=2"]),
    "PostgreSQL": ("postgresql", [
        "systems/postgres/protosim.toml",
        "systems/postgres/protosim.toml --set isolation=snapshot-isolation"]),
    "etcd": ("unstable/etcd-server", ["etcd/protosim.toml", "etcd/single.toml",
                                      "etcd/single.toml --set model=watch"]),
    "SQLite": ("libsqlite", ["systems/sqlite/protosim.toml"]),
    "PySyncObj": ("pysyncobj", ["systems/pysyncobj/protosim.toml"]),
    "NATS": ("unstable/nats-server", [
        "systems/nats/protosim.toml --set options=sync_interval:always",
        "systems/nats/cluster.toml"]),
    "ZooKeeper": ("unstable/libzookeeper-java", [
        "systems/zookeeper/single.toml --set rehearsal=yes", "systems/zookeeper/protosim.toml"]),
    **{name: (name.lower(), [f"queues/{name.lower()}.toml"])
       for name in ("APScheduler", "BullMQ", "Celery", "Dramatiq", "RQ", "SAQ")},
    "stores/redis": ("redis-server", ["stores/redis/protosim.toml"]),
    "stores/postgres": ("postgresql", ["stores/postgres/protosim.toml"]),
    "stores/sqlite": ("libsqlite", ["stores/sqlite/protosim.toml --set backup_synchronous=extra"]),
    "stores/etcd": ("unstable/etcd-server", ["stores/etcd/protosim.toml"]),
    "stores/consul": ("consul", ["stores/consul/protosim.toml"]),
    "stores/redb": ("redb", ["stores/redb/protosim.toml"]),
}
MIRROR = "http://deb.debian.org/debian"


def require_debian(name):
    version = debian_version(name)
    if not version or not version.startswith(DEBIAN[name]):
        sys.exit(f"{name} {DEBIAN[name]} is missing. Run: apt-get install {' '.join(DEBIAN)}")


def install(subject):
    """Installs the package of a subject, and returns the flags that select it."""
    package, *flags = shlex.split(subject)
    if package.split("=")[0] in DEBIAN:
        return flags
    return [*install_release(package, options.packages), *flags]


def newest(package):
    """Installs the newest version of a package. Returns it, and the flags that select it."""
    if package.startswith("unstable/"):
        return unpack_from_unstable(package.removeprefix("unstable/"))
    if package == "redb":
        return build_redb_server()
    if package == "bullmq":
        version = subprocess.check_output(["npm", "view", package, "version"], text=True).strip()
    elif package == "pysyncobj" or package in PYTHON_QUEUES:
        query = [sys.executable, "-m", "pip", "index", "versions", package]
        version = re.search(r"\((.*)\)", subprocess.check_output(query, text=True))[1]
    else:
        plan = subprocess.check_output(["micromamba", "create", "--dry-run", "--json", "-qy", "-c",
                                        "conda-forge", "-p", options.packages / "none", package])
        links = json.loads(plan)["actions"]["LINK"]
        version = next(it["version"] for it in links if it["name"] == package)
    return version, install(f"{package}={version}")


def build_redb_server():
    """Its version is that of examples/Cargo.lock."""
    target, examples = options.packages.resolve() / "redb", ROOT / "examples"
    build = ["cargo", "build", "-q", "--release", "-p", "redb-server", "--target-dir", target]
    subprocess.run(build, cwd=examples, check=True)
    version = re.search(r'"redb"\nversion = "(.*)"', (examples / "Cargo.lock").read_text())[1]
    return version, ["--set", f"bin={target}/release"]


def unpack_from_unstable(name):
    with urllib.request.urlopen(f"{MIRROR}/dists/unstable/main/binary-amd64/Packages.xz") as index:
        entries = lzma.decompress(index.read()).decode()
    pattern = rf"^Package: {name}\n(?:.+\n)*?Version: (.*)-.*\n(?:.+\n)*?Filename: (.*)"
    version, file = re.search(pattern, entries, re.M).groups()
    directory = options.packages.resolve() / f"{name}-{version}"
    if not directory.exists():
        archive, _ = urllib.request.urlretrieve(f"{MIRROR}/{file}")
        options.packages.mkdir(parents=True, exist_ok=True)
        subprocess.run(["dpkg", "--extract", archive, directory], check=True)
    key, path = {"etcd-server": ("bin", "bin"), "nats-server": ("bin", "sbin"),
                 "libzookeeper-java": ("jars", "share/java")}[name]
    return version, ["--set", f"{key}={directory}/usr/{path}"]


def protosim(arguments, budget=math.inf):
    return run_with_budget([options.protosim, *arguments], options.out, cpu, budget)


def flags_of(row, subject):
    return ["--config", ROOT / "examples" / row.test, *install(subject)]


def scenario(number, flags, seed):
    path = options.out / f"{number}-{seed}.json"
    protosim([*flags, "run", "--seed", seed, "--write-scenario", path, "--events-max", 1])
    return path


def has_cause(number, flags, seed):
    row = ROWS[number]
    path = scenario(number, flags, seed)
    steps = json.loads(path.read_text()).get("steps", [])
    faults = {fault for step in steps for fault in step["do"]}
    if row.needs and faults.isdisjoint(row.needs) or not faults.isdisjoint(row.unless):
        return False
    return not row.says or re.search(row.says, protosim([*flags, "replay", path]))


def shrink(number, flags, seed, known):
    """Shrinks a failure without the signatures in the file `known`, and replays it."""
    drawn, shrunk = scenario(number, flags, seed), options.out / f"{number}-{seed}-shrunk.json"
    limits = ["--jobs", 1, "--runs", options.shrink, "--known", known]
    report = protosim([*flags, "shrink", drawn, "--out", shrunk, *limits])
    shrunk.with_suffix(".txt").write_text(report)
    verdict = re.search("^FAIL .*", report, re.M)[0]
    if verdict not in protosim([*flags, "replay", shrunk]):
        sys.exit(f"{shrunk} does not replay")


Search = collections.namedtuple("Search", "seconds seed runs unknown others")


def read_summary(text):
    """Reads the same fields as in the JSON record, which has no places in earlier executables."""
    verdicts = re.search(r"(\d+) passed . (\d+) failed . (\d+) unknown", text.replace(",", ""))
    pattern = r"^ +(?:failure|also as) +(.*) ([0-9a-f]{16})(?: \((.*)\))?"
    failures = [{"property": name, "signature": signature, "place": place}
                for name, signature, place in re.findall(pattern, text, re.M)]
    passed, failed, unknown = map(int, verdicts.groups()) if verdicts else (0, 0, 0)
    return {"seeds": passed + failed + unknown, "unknown": unknown, "failures": failures}


def search(number, subject, first, budget, costs=None):
    """Sweeps from the seed `first` on, until the failure of the row shows or the budget is spent.
    The time includes all boots and all other failures, but no shrinking. The sweeps are added to
    `costs`."""
    row, seconds, seed, unknown, others = ROWS[number], 0, first, 0, set()
    flags = flags_of(row, subject)
    shutil.rmtree(options.out / "protosim", ignore_errors=True)
    while seconds < budget:
        sweep = ["sweep", "--seeds", f"{seed}..{first + RANGE}", "--jobs", 1, "--count-failures"]
        began = cpu()
        output_format = ["--format", "json"] if costs else []
        output = protosim([*flags, *sweep, "--max-failures", 1, *output_format], budget - seconds)
        seconds += cpu() - began
        if costs:
            record = json.loads(re.search(r'^\{"format".*', output, re.M)[0])
            costs.add(record)
        else:
            record = read_summary(output)
        seed, unknown = seed + record["seeds"], unknown + record["unknown"]
        for failure in record["failures"]:
            name, signature = failure["property"], failure["signature"]
            place = f" ({failure['place']})" if failure.get("place") else ""
            log(f"{subject}: seed {seed - 1}, {name}{place}, after {seconds:.1f} s")
            if re.search(row.symptom, name + place) and has_cause(number, flags, seed - 1):
                rest = [f"{other['signature']} another failure\n" for other in record["failures"]
                        if other["signature"] != signature]
                (options.out / f"{number}-{seed - 1}.known").write_text("".join(rest))
                if costs:
                    costs.credit(f"row {number}", record, signature)
                return Search(seconds, seed - 1, seed - first, unknown, others)
            others.add(name)
    log(f"{subject}: {seed - first} runs in {seconds:.1f} s")
    return Search(seconds, None, seed - first, unknown, others)


def label(subject):
    package, _, flags = subject.partition(" ")
    return package.split("=")[1] + (f" `{flags}`" if flags else "")


def remarks(searches):
    others = sorted(set().union(*(it.others for it in searches)))
    unknown = sum(it.unknown for it in searches)
    return "".join([f"; also {', '.join(f'`{it}`' for it in others)}" if others else "",
                    f"; {unknown} without a verdict" if unknown else ""])


def write(number, column, cell):
    """Replaces one cell of the table. The others keep their last measurement."""
    page, row = PAGE.read_text(), ROWS[number]
    line = re.search(rf"^\| {number} \|.*", page, re.M)[0]
    cells = [it.strip() for it in line.split("|")[1:-1]]
    cells[1:3] = f"[{row.bug}](../../examples/{row.test})", label(row.affected)
    cells[column] = cell
    PAGE.write_text(page.replace(line, f"| {' | '.join(cells)} |"))
    print(f"row {number}: {cell}", flush=True)


def write_searches(costs):
    """Replaces the table of searches."""
    before, _, after = PAGE.read_text().split(SEARCHES_MARK)
    PAGE.write_text(f"{before}{SEARCHES_MARK}\n\n{costs.table()}\n\n{SEARCHES_MARK}{after}")


def compare_executables():
    """A miss counts with the whole budget, and a bug that both miss does not count."""
    executables, ratios = [options.against, options.protosim], []
    print("| row | first seed | earlier | now |\n|--:|--:|--:|--:|")
    for first in options.first_seeds:
        for number in options.rows:
            results = []
            for executable in executables:
                options.protosim = executable
                results.append(search(number, ROWS[number].affected, first, options.budget))
            times = [f"> {it.seconds:.0f}" if it.seed is None else f"{it.seconds:.1f}"
                     for it in results]
            print(f"| {number} | {first} | {' | '.join(times)} |", flush=True)
            if any(it.seed is not None for it in results):
                before, after = (min(it.seconds, options.budget) for it in results)
                ratios.append(after / before)
    print(f"\nGeometric mean of {len(ratios)} ratios: {statistics.geometric_mean(ratios):.2f}")


def measure(number, costs):
    row, kept = ROWS[number], options.out / f"{number}.seed"
    if options.ranges:
        firsts = [(place + 1) * RANGE for place in range(options.ranges)]
        searches = [search(number, row.affected, first, options.budget, costs) for first in firsts]
        times = [f"{it.seconds:.1f}" if it.seed else f"> {it.seconds:.0f}" for it in searches]
        median = statistics.median_high(it.seconds if it.seed else math.inf for it in searches)
        found = f"**{median:.1f}**" if median < math.inf else "missed"
        if len(times) > 1 or median == math.inf:
            found += f" ({', '.join(times)})"
        write(number, 3, found + remarks(searches))
        kept.write_text(next((str(it.seed) for it in searches if it.seed), ""))
    if options.shrink and kept.exists() and kept.read_text():
        known = options.out / f"{number}-{kept.read_text()}.known"
        shrink(number, flags_of(row, row.affected), kept.read_text(), known)
    if not row.control:
        write(number, 4, "no fixed package")
    elif options.control:
        result = search(number, row.control, RANGE, options.control)
        verdict = "**fails too** within" if result.seed else f"not in {result.runs:,} runs,"
        verdict += f" {result.seconds:.0f} s{remarks([result])}"
        write(number, 4, f"{label(row.control)}: {verdict}")


def explore(system):
    """Sweeps the newest release with each test of its system, and replaces its row of the page."""
    package, tests = NEWEST[system]
    version, flags = newest(package)
    verdicts, failures, began = collections.Counter(), collections.Counter(), cpu()
    sweep = ["sweep", "--seeds", "0..", "--jobs", 1, "--count-failures", "--max-failures", RANGE]
    for number, test in enumerate(tests):
        file, *settings = test.split()
        summary = protosim(["--config", ROOT / "examples" / file, *flags, *settings, *sweep],
                           options.minutes * 60 / len(tests))
        (options.out / f"{system.replace('/', '-')}-{number}.txt").write_text(summary)
        summary = summary.replace(",", "")
        for count, verdict in re.findall(r"(\d+) (passed|failed|unknown)", summary)[-3:]:
            verdicts[verdict] += int(count)
        pattern = r"  (?:failure|also as) +(.*) [0-9a-f]{16}.*: (\d+ )?seed"
        for name, count in re.findall(pattern, summary):
            failures[name] += int(count or 1)
    found = ", ".join(f"{count:,} `{name}`" for name, count in sorted(failures.items()))
    line = (f"| {system} | {version} | {(cpu() - began) / 60:.0f} | {verdicts.total():,} | "
            f"{verdicts['unknown']:,} | {found or 'none'} |")
    PAGE.write_text(re.sub(rf"^\| {system} \|.*", line, PAGE.read_text(), count=1, flags=re.M))
    print(line, flush=True)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("rows", nargs="*", type=int, default=list(ROWS), help="all by default")
parser.add_argument("--protosim", default=shutil.which("protosim"), type=os.path.abspath)
parser.add_argument("--budget", type=int, default=300, help="core-seconds for a range of seeds")
parser.add_argument("--ranges", type=int, default=3, help="how many ranges of seeds")
parser.add_argument("--control", type=int, default=300, help="core-seconds for a control")
parser.add_argument("--shrink", type=int, default=0,
                    help="shrink a failure of each row with this many runs, to read its cause")
parser.add_argument("--against", type=os.path.abspath, help="an earlier executable")
parser.add_argument("--first-seeds", type=int, nargs="+", default=[0], help="for --against")
parser.add_argument("--newest", nargs="*", choices=NEWEST, help="these systems, or all")
parser.add_argument("--minutes", type=float, default=20, help="core-minutes for a newest release")
parser.add_argument("--packages", type=Path, default=PACKAGES)
parser.add_argument("--out", type=lambda it: Path(it).resolve(), default=ROOT / "target/real-bugs")
options = parser.parse_args()
if not options.protosim or not set(options.rows) <= set(ROWS):
    parser.error("it needs `protosim` on the PATH or in --protosim, and rows of the table")
for debian_package in DEBIAN:
    require_debian(debian_package)
options.out.mkdir(parents=True, exist_ok=True)
cpu = open_counter()
if options.against:
    compare_executables()
elif options.newest is None:
    all_costs = SearchCosts()
    for chosen in options.rows:
        measure(chosen, all_costs)
    if options.ranges and options.rows == list(ROWS):
        write_searches(all_costs)
else:
    for chosen in options.newest or NEWEST:
        explore(chosen)
