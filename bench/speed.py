#!/usr/bin/env python3
"""Compares the CPU time of two builds of `protosim` on the same seeds, in turns.

Each build reads the examples of its own commit, and draws its own scenario files, because their
formats change. The builds do the same work only as long as their seeds draw the same scenarios.
This needs the packages that the examples name.
"""

import argparse
import contextlib
import ctypes
import json
import os
import re
import resource
import shutil
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from common import ROOT, log

PASSING = ["etcd", "sentinel", "orders idempotent=yes", "systems/postgres", "stores/etcd",
           "stores/sqlite", "systems/node"]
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

# How often a sweep runs each regression, to test that it repeats.
REPEATS = 2


def cpu_so_far():
    """Waits for all descendants. A counter of `perf` would slow down each context switch."""
    with contextlib.suppress(ChildProcessError):
        while True:
            os.wait()
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


class Build:
    """An executable without a name, so that a sweep cannot repeat its seeds in another process."""

    def __init__(self, path, checkout):
        self.examples = checkout / "examples"
        # Its working directory. A relative path names another file for each build.
        self.directory = Path(tempfile.mkdtemp(dir=".")).resolve()
        self.is_old = b"--shrink-limit" not in subprocess.check_output([path, "sweep", "--help"])
        self.file = os.open(shutil.copy(path, "protosim"), os.O_RDONLY)
        os.unlink("protosim")

    def start(self, example, *words):
        directory, *settings = example.split()
        config = self.examples / directory / "protosim.toml"
        if self.is_old:
            words = [OLD_SPELLINGS.get(words[0], {}).get(word, word) for word in words]
        command = ["protosim", *map(str, words), "--config", config, "--format", "json"]
        command += [f"--set={setting}" for setting in settings]
        return subprocess.Popen(command, executable=f"/proc/self/fd/{self.file}", text=True,
                                cwd=self.directory, pass_fds=[self.file],
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def run(self, example, *words):
        """Returns the CPU time and the last record."""
        before = cpu_so_far()
        output, errors = self.start(example, *words).communicate()
        if not output:
            raise SystemExit(f"{example}: {errors}")
        return cpu_so_far() - before, json.loads(output.splitlines()[-1])

    def replay_all(self, example, directory):
        return self.run(example, "sweep", "--jobs", 1, "--seeds", "0..1", "--profile", "calm",
                        "--shrink-limit", "0s", "--regressions", directory)


def new_directory(builds):
    """Creates an empty directory for each build, and returns its relative path."""
    name = Path(tempfile.mkdtemp(dir=".")).name
    for build in builds:
        (build.directory / name).mkdir()
    return name


def draw(builds, example, seed, directory):
    path = Path(directory) / f"{seed:03}.json"
    for build in builds:
        build.run(example, "run", "--seed", seed, "--write-scenario", path, "--run-limit", "1ms")
    return path


def row(*cells):
    print("|", " | ".join(f"{it:.2f}" if isinstance(it, float) else str(it) for it in cells), "|",
          flush=True)


def table(*names):
    print()
    row(*names)
    row(*["---"] * len(names))


def sweeps(old, new, args):
    """Explaining a failure takes further runs, so only files that pass in both builds count."""
    table("sweep", "files", "old, ms a run", "new", "speedup")
    ratios = []
    for example in PASSING:
        files, empty = new_directory([old, new]), new_directory([old, new])
        for seed in range(args.seeds):
            draw([old, new], example, seed, files)
        old.replay_all(example, empty)
        new.replay_all(example, empty)
        times = {old: [], new: []}
        while len(times[new]) < args.rounds:
            results = {build: build.replay_all(example, files) for build in times}
            unmet = set(re.findall(r"\d{3}\.json", str([it["regressions_unmet"] for _, it in results.values()])))
            for name in unmet:
                for build in times:
                    (build.directory / files / name).unlink()
            for build, (cpu, _) in {} if unmet else results.items():
                times[build].append(cpu - build.replay_all(example, empty)[0])
        count = len(os.listdir(new.directory / files))
        before = statistics.mean(times[old]) * 1000 / (REPEATS * count)
        after = statistics.mean(times[new]) * 1000 / (REPEATS * count)
        ratios.append(before / after)
        row(example, count, round(before), round(after), before / after)
    row("geometric mean without Node", "", "", "", statistics.geometric_mean(ratios[:-1]))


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


def resident(pid):
    """The megabytes of a process and its children. Shared pages count once."""
    total = 0
    with contextlib.suppress(OSError, TypeError):
        total = int(re.search(r"Pss: +(\d+)", Path(f"/proc/{pid}/smaps_rollup").read_text())[1]) / 1024
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            total += sum(map(resident, children.read_text().split()))
    return total


def memory(old, new, _):
    def samples(build, example, count):
        process = build.start(example, "sweep", "--count-failures", "--jobs", 1, "--seeds", f"0..{count}")
        sizes = []
        while process.poll() is None:
            sizes.append(round(resident(process.pid)))
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.communicate(timeout=0.2)
        return sizes

    table("peak of 20 runs", "old, MiB", "new", "ratio")
    for example in PASSING:
        before, after = (max(samples(build, example, 20)) for build in (old, new))
        row(example, before, after, after / before)
    sizes = samples(new, "sentinel", 2000)
    table("peak of 2,000 runs, by quarter", 1, 2, 3, 4)
    row("sentinel", *(max(sizes[len(sizes) * n // 4:len(sizes) * (n + 1) // 4]) for n in range(4)))


def boot(old, new, args):
    table("start of a replay", "old, s", "new, at first", "again", "speedup")
    for example in args.boot or ["systems/postgres"]:
        words = ["replay", draw([old, new], example, 0, "."), "--until", "1ms"]
        shutil.rmtree(Path(os.environ["XDG_CACHE_HOME"]) / "protosim/boots", ignore_errors=True)
        before, first, second = (build.run(example, *words)[0] for build in (old, new, new))
        row(example, before, first, second, before / second)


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
    parts = {part.__name__: part for part in (sweeps, shrinking, idle, jobs, memory, boot)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help=f"some of: {' '.join(parts)}")
    parser.add_argument("--old", default="716df162", help="a commit or an executable")
    parser.add_argument("--new", default="HEAD", help="the same")
    parser.add_argument("--seeds", type=int, default=12, help="the files of each sweep")
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--boot", action="append", help="an example, and any NAME=VALUE")
    args = parser.parse_args()
    if unknown := set(args.parts) - set(parts):
        parser.error(f"no such part: {unknown.pop()}")
    paths = [executable(args.old), executable(args.new)]
    # Simulated programs outlive their simulator for a moment.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        os.environ["XDG_CACHE_HOME"] = scratch
        old, new = (Build(path, checkout) for path, checkout in paths)
        for name in args.parts or parts:
            parts[name](old, new, args)


if __name__ == "__main__":
    main()
