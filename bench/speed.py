#!/usr/bin/env python3
"""Compares the CPU time of two builds of `protosim` on the same seeds, in turns.

Each build reads the examples of its own commit, and draws its own scenarios, because their formats
change. So the tables also show how much work each build has done. This installs Celery, pytest and
BullMQ, and needs the Debian packages that the examples name.
"""

import argparse
import contextlib
import ctypes
import json
import os
import re
import resource
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from functools import partial
from pathlib import Path
from typing import NamedTuple

from common import NPM, PACKAGES, ROOT, install_once, log

# For each row: the number of seeds, and the test with its parameters.
SWEEPS = {
    "stores/postgres": (4, "stores/postgres"),
    "postgres-without-jit": (6, "postgres-without-jit"),
    "shell": (8, "shell"),
    "celery": (24, "celery outbox=yes"),
    "suite": (20, "suite"),
    "stores/sqlite": (24, "stores/sqlite"),
    "bullmq": (20, "bullmq idempotent=yes"),
    "stores/etcd": (10, "stores/etcd"),
    "etcd": (20, "etcd"),
    "systems/node": (10, "systems/node"),
    "systems/zookeeper": (5, "systems/zookeeper"),
}
SMALL_TESTS = {
    "c": "./seats",
    "rust": "./seats-rs",
    "pytest": "pytest -q",
    "compute": "./compute",
    "chatty": "./race 30000",
}
PASSES = {
    "etcd": "--seeds 1..21",
    "c": "--seeds 0..1000",
    "rust": "--seeds 0..400",
    # With `--seeds`, half of the runs would be of the whole suite, unlike in a default search.
    "pytest": "--duration 15s",
    "compute": "--seeds 0..1",
}
REPORTS = ["init-jobs", "celery"]
FAILING = ["etcd reads=serializable", "sentinel", "orders"]
IDLE = {
    "redis": 'run = "redis-server"\nready = { port = 6379 }',
    "etcd": 'run = "etcd --data-dir /data/etcd"\nready = { port = 2379 }',
}
PR_SET_CHILD_SUBREAPER = 36

# The options of each subcommand that builds from before `--shrink-limit` spell differently.
OLD_SPELLINGS = {
    "sweep": {"--shrink-limit": "--shrink"},
    "shrink": {"--shrink-limit": "--budget", "--out": "--to"},
}

# The same for the files in workloads/, and builds with a single `[workload]` table.
OLD_KEYS = {
    "[workload.store]": "[workload]",
    "[workload.suite]\ncommand": "[workload]\nsuite",
    'faults.mix = "application"\n': "",
}


def cpu_so_far():
    """Waits for all descendants. A counter of `perf` would slow down each context switch."""
    with contextlib.suppress(ChildProcessError):
        while True:
            os.wait()
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


def descendants(pid):
    with contextlib.suppress(OSError):
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            with contextlib.suppress(OSError):
                for child in children.read_text().split():
                    yield child
                    yield from descendants(child)


def cpu_now(simulator):
    """As `cpu_so_far`, while descendants are still running."""
    # A child that it reaps meanwhile would be counted neither with it nor by itself.
    simulator.send_signal(signal.SIGSTOP)
    time.sleep(0.2)
    ticks = 0
    for pid in descendants(os.getpid()):
        with contextlib.suppress(OSError):
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            ticks += sum(map(int, fields[11:15]))  # utime, stime, cutime and cstime
    simulator.send_signal(signal.SIGCONT)
    return ticks / os.sysconf("SC_CLK_TCK") + sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


def resident():
    """The megabytes of all descendants. Shared pages count once."""
    total = 0
    for pid in descendants(os.getpid()):
        with contextlib.suppress(OSError, TypeError):
            total += int(re.search(r"Pss: +(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text())[1])
    return total // 1024


def packages(test):
    """Installs what a test needs from PyPI or npm, and returns the parameters that name it."""
    if test in ("celery", "suite"):
        venv = PACKAGES / "speed-venv"
        if not (venv / "bin/pytest").exists():
            subprocess.run([sys.executable, "-m", "venv", venv], check=True)
            subprocess.run([venv / "bin/pip", "install", "-q", "celery[redis]", "pytest", "requests"],
                           check=True)
        return [f"venv={venv.resolve()}"]
    if test == "bullmq":
        directory = PACKAGES / "speed-bullmq"
        wanted = json.loads((ROOT / "examples/bullmq/package.json").read_text())["dependencies"]
        install_once(NPM, directory, *(f"{name}@{version}" for name, version in wanted.items()))
        return [f"modules={directory.resolve()}/node_modules"]
    return []


def edit(path, replacements):
    text = path.read_text()
    for old, new in replacements.items():
        text = text.replace(old, new)
    path.write_text(text)


class Build:
    """An executable with its own copy of the tests, and its own cache."""

    def __init__(self, path, checkout):
        # Its working directory. A relative path names another file for each build.
        self.directory = Path(tempfile.mkdtemp(dir=".")).resolve()
        self.path = shutil.copy(path, self.directory / "protosim")
        self.cache = self.directory / "cache"
        self.is_old = b"--shrink-limit" not in subprocess.check_output([path, "sweep", "--help"])
        self.examples = self.directory / "examples"
        shutil.copytree(checkout / "examples", self.examples,
                        ignore=shutil.ignore_patterns("target", "venv", "node_modules"))
        self.add_workloads()
        self.add_postgres_without_jit()
        for name in ("init", "init-jobs"):
            (self.examples / name).mkdir()
            subprocess.run([self.path, *name.split("-")], cwd=self.examples / name, check=True,
                           capture_output=True)

    def add_workloads(self):
        """Adds the tests that are not among the examples, in the format of this build."""
        celery = (self.examples / "celery/protosim.toml").read_text()
        for source in (ROOT / "bench/workloads").iterdir():
            config = shutil.copytree(source, self.examples / source.name) / "protosim.toml"
            if "[workload]" in celery:
                edit(config, OLD_KEYS)

        suite = self.examples / "suite"
        for name in ("app", "tests"):
            shutil.copytree(ROOT / "examples/compose" / name, suite / name)
        # Like most suites, it imports a library. Its bug is fixed, so that no run ends early.
        edit(suite / "tests/conftest.py", {'"localhost", 8080': '"web", 8000',
                                           "import pytest": "import pytest, requests"})
        edit(suite / "app/worker.py", {"BLPOP orders 2": "BLMOVE orders orders LEFT LEFT 2"})

    def add_postgres_without_jit(self):
        """Gives both builds today's queries and `jit=off`, so that only the simulators differ."""
        copy = shutil.copytree(self.examples / "stores/postgres", self.examples / "postgres-without-jit")
        config = copy / "protosim.toml"
        query = re.compile(r"^by-index = .*?^relations", re.M | re.S)
        current = query.search((ROOT / "examples/stores/postgres/protosim.toml").read_text())[0]
        edit(config, {query.search(config.read_text())[0]: current,
                      "exec postgres": "exec postgres -c jit=off"})

    def clear_cache(self):
        shutil.rmtree(self.cache, ignore_errors=True)

    def start(self, example, *words, errors=subprocess.PIPE):
        directory, *settings = example.split()
        config = self.examples / directory / "protosim.toml"
        if self.is_old:
            words = [OLD_SPELLINGS.get(words[0], {}).get(word, word) for word in words]
        command = [self.path, *map(str, words), "--config", config]
        if words[0] != "hashes" and "--format" not in words:
            command += ["--format", "json"]
        command += [f"--set={setting}" for setting in settings + packages(directory)]
        return subprocess.Popen(command, text=True, cwd=self.directory,
                                env=os.environ | {"XDG_CACHE_HOME": str(self.cache)},
                                stdout=subprocess.PIPE, stderr=errors)

    def run(self, example, *words):
        """Returns the CPU time and the last record."""
        before = cpu_so_far()
        output, errors = self.start(example, *words).communicate()
        if not output:
            raise SystemExit(f"{example}: {errors}")
        return cpu_so_far() - before, json.loads(output.splitlines()[-1])

    def boot(self, example):
        """Returns the CPU time until a run begins. A slow boot is in the cache afterwards."""
        (self.directory / "empty.json").write_text('{"format": 1}')
        return self.run(example, "replay", "empty.json", "--until", "1ns")[0]

    def sweep(self, example, seeds):
        """Returns the CPU time, the record, and samples of the memory."""
        before = cpu_so_far()
        process = self.start(example, "sweep", "--count-failures", "--jobs", 1, "--seeds", seeds)
        sizes = []
        while True:
            began = time.process_time()
            sizes.append(resident())
            # Walking the page tables of many processes must not compete with them.
            pause = max(0.1, 10 * (time.process_time() - began))
            with contextlib.suppress(subprocess.TimeoutExpired):
                output, errors = process.communicate(timeout=pause)
                break
        if not output:
            raise SystemExit(f"{example}: {errors}")
        record = json.loads(output.splitlines()[-1])
        if not record["events"]:
            raise SystemExit(f"{example} does not boot: {record['failures']}")
        if record["unknown"]:
            log(f"{example}: {record['unknown']} runs have no verdict, so this row is unreliable")
        return cpu_so_far() - before, record, sizes


def new_directory(builds):
    """Creates an empty directory for each build, and returns its relative path."""
    name = Path(tempfile.mkdtemp(dir=".")).name
    for build in builds:
        (build.directory / name).mkdir()
    return name


def draw(builds, example, seed, directory):
    path = Path(directory) / f"{seed:03}.json"
    for build in builds:
        build.run(example, "run", "--seed", seed, "--write-scenario", path, "--until", "1ns")
    return path


def row(*cells):
    print("|", " | ".join(f"{it:.2f}" if isinstance(it, float) else str(it) for it in cells), "|",
          flush=True)


def table(*names):
    print()
    row(*names)
    row(*["---"] * len(names))


def chosen(names, args):
    return [name for name in names if not args.only or name in args.only]


def sweeps(old, new, args):
    """Sweeps seeds that no cache has seen, as a user does. Only the boot is subtracted.

    The survey and the filling of caches count, so a longer sweep gains more from these caches.
    """
    table("sweep", "seeds", "old, ms a seed", "new", "speedup", "requests", "faults", "comparisons",
          "passed", "peak MiB", "ratio")
    for name in chosen(SWEEPS, args):
        count, example = SWEEPS[name]
        count = args.seeds or count
        times, records, peaks = [], [], []
        for build in (old, new):
            build.clear_cache()
            build.boot(example)
            cached_boot = build.boot(example)
            cpu, record, sizes = build.sweep(example, f"1..{1 + count}")
            times.append((cpu - cached_boot) * 1000 / count)
            records.append(record)
            peaks.append(max(sizes))
        work = [(record["requests"], sum(record["faults"].values()),
                 sum(times for mark, times in record["coverage"].items() if "comparison" in mark),
                 record["passed"], peak) for record, peak in zip(records, peaks)]
        row(name, count, *map(round, times), times[0] / times[1],
            *(f"{before} → {after}" for before, after in zip(*work)), peaks[1] / peaks[0])


def replays(old, new, args):
    """The same scenarios in both builds, which the old one has drawn. Only those count that both
    pass, because a failure is explained with further runs. A slow boot is in the cache."""
    table("replay", "scenarios", "old, ms each", "new", "speedup")
    for name in chosen(SWEEPS, args):
        _, example = SWEEPS[name]
        for build in (old, new):
            build.boot(example)
        passed = []
        for seed in range(1, 1 + (args.seeds or 6)):
            path = Path(f"replay-{seed}.json").resolve()
            old.run(example, "run", "--seed", seed, "--write-scenario", path, "--until", "1ns")
            results = [build.run(example, "replay", path) for build in (old, new)]
            if all(record.get("verdict") == "pass" for _, record in results):
                passed.append([cpu for cpu, _ in results])
        if not passed:
            row(name, 0, "", "", "")
            continue
        before, after = (1000 * statistics.mean(times) for times in zip(*passed))
        row(name, len(passed), round(before), round(after), before / after)


def first_report(build, example):
    """Returns the CPU time until the shrunk report and until the exit, and what was found."""
    packages(example)
    build.clear_cache()
    out = build.directory / new_directory([build]) / "out"
    before = cpu_so_far()
    process = build.start(example, "sweep", "--jobs", 1, "--format", "human", "--out", out,
                          "--shrink-limit", "1h", errors=subprocess.STDOUT)
    text, reported = "", None
    for line in process.stdout:
        text += line
        if reported is None and re.search("Shrunk from|nothing shorter than|failing run th", line):
            reported = cpu_now(process) - before
    process.wait()
    if reported is None:
        raise SystemExit(f"{example} has no shrunk failure:\n{text}")
    shrunk = json.loads(next(out.glob("failures/*/shrunk.json")).read_text())
    # The report's own count includes the final requests, which are not up to the shrinker.
    listed = sum("request" in step["do"] for step in shrunk["steps"])
    jobs = listed + shrunk.get("workload", {}).get("requests", 0)
    faults = re.search(r"(?:Shrunk from .* to|nothing shorter than|failing run th.*:) (?:.* events, )?(\d+) fault", text)[1]
    return reported, cpu_so_far() - before, f"{shrunk['shrunk_from']}: {faults}, {jobs}"


def reports(old, new, args):
    """A newcomer's first sweep, with an empty cache."""
    table("first report", "old, s", "new", "speedup", "new, until the exit",
          "old seed: faults, jobs", "new")
    for example in chosen(REPORTS, args):
        before, _, theirs = first_report(old, example)
        after, total, ours = first_report(new, example)
        row(example, before, after, before / after, total, theirs, ours)


def small_tests():
    """Builds the programs of small-tests/ once, and returns their directory."""
    directory = Path("small-tests").resolve()
    if not directory.exists():
        shutil.copytree(ROOT / "bench/small-tests", directory)
        for command in ["cc -g -O1 -pthread seats.c -o seats", "cc -O1 compute.c -o compute",
                        "cc -g -O1 -pthread -DRACE seats.c -o race",
                        "rustc -g --test --edition 2021 seats.rs -o seats-rs"]:
            subprocess.run(command.split(), cwd=directory, check=True)
    return directory


class Invocation(NamedTuple):
    """Times are CPU seconds."""

    until_found: float | None
    total: float
    record: dict
    # The number of steps in its shrunk scenarios.
    steps: int


def start_command(build, test, options, output=subprocess.PIPE):
    """Starts a user's whole command, without the output or the history of an earlier one."""
    if test in SMALL_TESTS:
        directory, words = small_tests(), f"test {options} --jobs 1 --format json -- {SMALL_TESTS[test]}"
    else:
        directory, words = build.examples / test, f"sweep {options} --jobs 1 --format json"
    shutil.rmtree(directory / "target", ignore_errors=True)
    process = subprocess.Popen([build.path, *words.split()], cwd=directory, text=True,
                               env=os.environ | {"XDG_CACHE_HOME": str(build.cache)},
                               stdout=output, stderr=subprocess.STDOUT)
    return process, directory / "target/protosim/latest"


def invoke(build, test, options=""):
    before, found = cpu_so_far(), None
    process, out = start_command(build, test, options)
    for line in process.stdout:
        if found is None and line.startswith("found:"):
            found = cpu_now(process) - before
    process.wait()
    if not line.startswith("{"):
        raise SystemExit(f"{test}: {line}")
    steps = sum(len(json.loads(path.read_text())["steps"]) for path in out.glob("failures/*/shrunk.json"))
    return Invocation(found, cpu_so_far() - before, json.loads(line), steps)


def medians(measure, args):
    """Repeats a function that returns several times."""
    return [statistics.median(times) for times in zip(*(measure() for _ in range(args.rounds)))]


def first_invocation(build, test, options=""):
    build.clear_cache()
    return invoke(build, test, options)


def waits(old, new, args):
    """Failing commands up to their exit, and how soon an unchanged second one announces the failure."""
    def measure(test):
        before = first_invocation(old, test)
        after = first_invocation(new, test)
        again = invoke(new, test, "--shrink-limit 1ms")
        return [before.total, after.total, before.total / after.total, before.steps, after.steps,
                before.until_found, after.until_found, again.until_found]

    table("failing command", "old, s", "new", "speedup", "shrunk steps, old", "new", "`found:`, old",
          "new", "second invocation")
    for test in ["init", "init-jobs", "chatty"]:
        row(test, *medians(partial(measure, test), args))


def passes(old, new, args):
    """Passing commands, with all their fixed costs. Only the sweep of etcd has run before."""
    def measure(test, options):
        run = invoke if test == "etcd" else first_invocation
        results = [run(build, test, options) for build in (old, new)]
        before, after = (1000 * result.total / result.record["seeds"] for result in results)
        return [before, after, before / after]

    def native():
        before = cpu_so_far()
        subprocess.run([small_tests() / "compute"], check=True)
        return [1000 * (cpu_so_far() - before)]

    table("passing command", "options", "old, ms a seed", "new", "speedup")
    measure("etcd", PASSES["etcd"])
    for test, options in PASSES.items():
        row(test, options, *medians(partial(measure, test, options), args))
    row("compute, without protosim", "", "", *medians(native, args), "")


def peaks(old, new, _):
    """The peak memory of whole commands. Sampling it would distort their times."""
    def peak(build, test):
        build.clear_cache()
        process, _ = start_command(build, test, PASSES.get(test, ""), subprocess.DEVNULL)
        highest = 0
        while process.poll() is None:
            highest = max(highest, resident())
            time.sleep(0.05)
        return highest

    table("command", "old, MiB", "new", "ratio")
    for test in ["init", "init-jobs", "chatty", "etcd", "c", "rust", "pytest"]:
        before, after = (peak(build, test) for build in (old, new))
        row(test, before, after, after / before)


def shares(_, new, args):
    """How much of the CPU time after the boot goes to the seeds, and how long a limit is overstayed."""
    table(f"--duration {args.duration}", "seeds", "search ends after, s", "share of the seeds")
    for test in ["c", "rust", "pytest", "compute", "etcd"]:
        record = first_invocation(new, test, f"--duration {args.duration}").record
        times = {name: cost["cpu_ns"] for name, cost in record["costs"]["purposes"].items()}
        counted = sum(times.get(name, 0) for name in ("search", "twin", "audit"))
        row(test, record["seeds"], record["wall_ns"] / 1e9,
            counted / (record["costs"]["cpu_ns"] - times["boot"]))


def caches(_, new, args):
    """Compares the hashes of one seed. `--cold` uses no cache and no snapshot."""
    def last_hash(example, *words):
        output, errors = new.start(example, "hashes", *words).communicate()
        if not output or "unknown" in output:
            raise SystemExit(f"{example}: {output}{errors}")
        return output.splitlines()[-1].split()[1]

    table("hash of seed 2", "cold", "after other seeds", "from a cached boot", "equal")
    differing = []
    for name in chosen(SWEEPS, args):
        _, example = SWEEPS[name]
        new.boot(example)
        hashes = [last_hash(example, "--seeds", "2..3", "--cold"),
                  last_hash(example, "--seeds", "0..3"),
                  new.run(example, "run", "--seed", 2)[1]["trace_hash"]]
        if len(set(hashes)) > 1:
            differing.append(name)
        row(name, *(digits[:8] for digits in hashes), "NO" if name in differing else "yes")
    if differing:
        raise SystemExit(f"a cache changes the runs of {', '.join(differing)}")


def failures(old, new, example):
    """The first two files that fail in both builds."""
    directory, found = new_directory([old, new]), []
    for start in range(0, 400, 10):
        seeds = f"{start}..{start + 10}"
        _, sweep = old.run(example, "sweep", "--jobs", 1, "--count-failures", "--seeds", seeds)
        for failure in sweep["failures"]:
            path = draw([old, new], example, failure["seed"], directory)
            if new.run(example, "replay", path)[1]["verdict"] == "fail":
                found.append(path)
            if len(found) == 2:
                return found
    raise SystemExit(f"{example} does not fail")


def shrinking(old, new, _):
    """As after a sweep, the boot is in the cache."""
    table("failure", "old, s", "new", "speedup", "faults and requests at first", "old", "new",
          "after 15 s")
    totals = [0.0, 0.0]
    for example in FAILING:
        for path in failures(old, new, example):
            words = ["shrink", path, "--jobs", 1, "--out", "shrunk.json"]
            (before, theirs), (after, ours) = (build.run(example, *words) for build in (old, new))
            early = ours if ours["wall_ns"] < 15e9 else new.run(example, *words, "--shrink-limit", "15s")[1]
            sizes = [f"{it['faults']}, {it['requests']}" for it in (theirs, ours, early)]
            first = f"{ours['faults_before']}, {ours['requests_before']}"
            row(f"{example}, seed {int(path.stem)}", before, after, before / after, first, *sizes)
            totals = [totals[0] + before, totals[1] + after]
    row("all", *totals, totals[0] / totals[1], "", "", "", "")


def idle(old, new, args):
    table("idle hour", "old, s", "new", "speedup")
    for name, machine in IDLE.items():
        directory = Path(tempfile.mkdtemp(dir=".")).resolve()
        (directory / "protosim.toml").write_text(f"[machines.{name}]\n{machine}\n")
        path, times = Path("idle.json").resolve(), {old: 0.0, new: 0.0}
        old.run(str(directory), "run", "--seed", 0, "--profile", "calm", "--write-scenario", path)
        path.write_text(json.dumps(json.loads(path.read_text()) | {"duration": "3600s"}))
        for build in [old, new] * args.rounds:
            cpu, record = build.run(str(directory), "replay", path)
            assert record["verdict"] == "pass" and record["virtual_ns"] >= 3600e9, record
            times[build] += cpu / args.rounds
        row(name, times[old], times[new], times[old] / times[new])


def jobs(_, new, args):
    def rate(*sweeps):
        began = time.monotonic()
        words = ["sweep", "--count-failures", "--jobs"]
        for process in [new.start("etcd", *words, count, "--seeds", seeds) for count, seeds in sweeps]:
            process.communicate()
        return 80 / (time.monotonic() - began)

    table("etcd, runs a second: one job", "two jobs", "two processes", "jobs to processes")
    for _ in range(args.rounds):
        one, two, apart = rate((1, "0..80")), rate((2, "0..80")), rate((1, "0..40"), (1, "40..80"))
        row(one, two, apart, two / apart)


def memory(_, new, __):
    """Looks for leaks. `sweeps` compares the peaks of two builds."""
    *_, sizes = new.sweep("sentinel", "0..2000")
    table("peak of 2,000 runs, by quarter", 1, 2, 3, 4)
    row("sentinel", *(max(sizes[len(sizes) * n // 4:len(sizes) * (n + 1) // 4]) for n in range(4)))


def boot(old, new, args):
    table("start of a replay", "old, s", "new, at first", "again", "speedup")
    for example in args.boot or ["systems/postgres"]:
        words = ["replay", draw([old, new], example, 0, "."), "--until", "1ms"]
        new.clear_cache()
        before, first, second = (build.run(example, *words)[0] for build in (old, new, new))
        row(example, before, first, second, before / second)


def growth(_, new, args):
    """Compares calm runs with and without things that no request touches. Boots do not count."""
    tests = Path(shutil.copytree(ROOT / "bench/growth", "growth")).resolve()
    subprocess.run(["cc", "-O1", "-pthread", "ballast.c", "-o", "ballast"], cwd=tests / "ballast",
                   check=True)

    def total(test, seeds):
        before = cpu_so_far()
        process = new.start(f"{tests}/{test}", "hashes", "--seeds", f"0..{seeds}", "--profile", "calm",
                            "--requests", 100)
        output, errors = process.communicate()
        if output.count("pass") != seeds:
            raise SystemExit(f"{test}: {output}{errors}")
        return cpu_so_far() - before

    table("ballast", "without, ms a run", "with", "ratio")
    for name, seeds, *pair in [
        ("1,000 blocked threads", 60, "ballast", "ballast kind=threads size=1000"),
        ("4,000 idle sockets", 60, "ballast", "ballast kind=sockets size=4000"),
        ("200 MB mapped writable", 60, "ballast size=200", "ballast kind=mapping size=200"),
        ("90 idle PostgreSQL connections", 30, "postgres", "postgres idle=90"),
    ]:
        times = dict.fromkeys(pair, 0.0)
        for test in pair:
            total(test, 1)  # Fills the caches.
        for test in pair * args.rounds:
            times[test] += (total(test, 1 + seeds) - total(test, 1)) * 1000 / seeds / args.rounds
        without, with_ballast = times.values()
        row(name, without, with_ballast, with_ballast / without)


def executable(name):
    """Takes a commit, or an executable inside a checkout. Returns the executable and the checkout."""
    if Path(name).is_file():
        path = Path(name).resolve()
        return path, next((parent for parent in path.parents if (parent / ".git").exists()), ROOT)
    commit = subprocess.check_output(["git", "rev-parse", name], cwd=ROOT, text=True).strip()
    checkout = ROOT / "target/speed" / commit
    if not checkout.exists():
        subprocess.run(["git", "clone", "--quiet", "--no-checkout", ROOT, checkout], check=True)
    subprocess.run(["git", "checkout", "--quiet", commit], cwd=checkout, check=True)
    if not (checkout / "bin/protosim").exists():
        log(f"building {name}")
        package = "protosim-cli" if (checkout / "crates/protosim-cli").exists() else "protosim"
        subprocess.run(["cargo", "install", "--quiet", "--locked", "--path", f"crates/{package}",
                        "--root", "."], cwd=checkout, check=True)
    return checkout / "bin/protosim", checkout


def main():
    parts = {part.__name__: part for part in (
        sweeps, replays, reports, waits, passes, peaks, shares, caches, shrinking, idle,
        jobs, memory, growth, boot)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help=f"some of: {' '.join(parts)}")
    parser.add_argument("--old", default="716df162", help="a commit or an executable")
    parser.add_argument("--new", default="HEAD", help="the same")
    parser.add_argument("--only", action="append", choices=sorted({*SWEEPS, *REPORTS}),
                        help="a row of sweeps, replays, reports or caches")
    parser.add_argument("--seeds", type=int, help="the seeds of each sweep, instead of its default")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--duration", default="60s", help="of each row of shares")
    parser.add_argument("--boot", action="append", help="an example, and any NAME=VALUE")
    args = parser.parse_args()
    if unknown := set(args.parts) - set(parts):
        parser.error(f"no such part: {unknown.pop()}")
    paths = [executable(args.old), executable(args.new)]
    # Simulated programs outlive their simulator for a moment.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        old, new = (Build(path, checkout) for path, checkout in paths)
        for name in args.parts or parts:
            parts[name](old, new, args)


if __name__ == "__main__":
    main()
