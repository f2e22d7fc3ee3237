#!/usr/bin/env python3
"""Measures how the CPU time and the peak memory of `linearizability` grow with a history's length.

All histories are valid, so the script fails if a verdict is not PASS.
"""

import argparse
import os
import resource
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from statistics import median
from typing import NamedTuple

import histories
from common import ROOT

CPU_LIMIT_SECONDS = 120
VERDICTS = {0: "PASS", 11: "FAIL", 20: "UNKNOWN"}


class Column(NamedTuple):
    executable: Path
    size: int


class Result(NamedTuple):
    verdict: str
    cpu_seconds: float
    peak_mib: float

    @property
    def passed(self) -> bool:
        return self.verdict == "PASS"


def limit_cpu_time() -> None:
    resource.setrlimit(resource.RLIMIT_CPU, (CPU_LIMIT_SECONDS, CPU_LIMIT_SECONDS))


def run_once(column: Column, model: str, directory: Path) -> Result:
    history = histories.history_path(directory, model, column.size)
    command = [str(column.executable), str(history), "--jobs", "1"]
    if model == "stack":
        command += ["--model", "stack"]
    child = subprocess.Popen(command, stdout=subprocess.DEVNULL, preexec_fn=limit_cpu_time)
    # Unlike `getrusage`, `wait4` reports the peak memory of this child alone.
    _, status, usage = os.wait4(child.pid, 0)
    code = child.returncode = os.waitstatus_to_exitcode(status)
    verdict = f"signal {-code}" if code < 0 else VERDICTS.get(code, f"exit code {code}")
    return Result(verdict, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024)


def measure(columns: Sequence[Column], model: str, directory: Path, turns: int) -> list[Result]:
    """Returns the medians of each column, or its first result that is not PASS."""
    runs: list[list[Result]] = [[] for _ in columns]
    for _ in range(turns):
        for column, results in zip(columns, runs):
            if all(result.passed for result in results):
                results.append(run_once(column, model, directory))
    return [summarize(results) for results in runs]


def summarize(results: Sequence[Result]) -> Result:
    if not results[-1].passed:
        return results[-1]
    cpu_seconds = median(result.cpu_seconds for result in results)
    peak_mib = median(result.peak_mib for result in results)
    return Result("PASS", cpu_seconds, peak_mib)


def format_result(result: Result) -> str:
    figures = f"{result.cpu_seconds:.2f} s, {result.peak_mib:.0f} MiB"
    return figures if result.passed else f"**{result.verdict}** after {figures}"


def format_ratios(result: Result, base: Result) -> str:
    if not (result.passed and base.passed):
        return ""
    return f"{result.cpu_seconds / base.cpu_seconds:.2f}, {result.peak_mib / base.peak_mib:.2f}"


def print_row(cells: Sequence[str]) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def executable(argument: str) -> Path:
    path = Path(argument).resolve()
    if not (path.is_file() and os.access(path, os.X_OK)):
        raise argparse.ArgumentTypeError(f"{argument} is not an executable file")
    return path


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("new", type=executable, help="the executable to measure")
    parser.add_argument(
        "--old", type=executable, help="an executable to compare with, on the small histories"
    )
    parser.add_argument("--only", nargs="+", choices=histories.MODELS, help="the models to measure")
    parser.add_argument(
        "--sizes",
        nargs=2,
        type=int,
        default=[100_000, 1_000_000],
        metavar=("SMALL", "LARGE"),
        help="the numbers of operations (default: 100000 1000000)",
    )
    parser.add_argument("--turns", type=int, default=3, help="the runs of each size (default: 3)")
    parser.add_argument(
        "--work",
        type=Path,
        default=ROOT / "target/checker-growth",
        help="the directory that keeps the histories (default: target/checker-growth)",
    )
    options = parser.parse_args()
    if options.turns < 1:
        parser.error("--turns must be at least 1")
    if min(options.sizes) < histories.CLIENTS:
        parser.error(f"--sizes must be at least {histories.CLIENTS}")
    return options


def main() -> None:
    options = parse_options()
    models = options.only or list(histories.MODELS)
    small, large = options.sizes

    # A child's peak memory starts at the size of its parent, so this process has to stay small.
    for size in options.sizes:
        generate = [sys.executable, histories.__file__, options.work, str(size), *models]
        subprocess.run(generate, check=True)

    columns = [Column(options.new, small), Column(options.new, large)]
    headings = [f"{small:,} operations", f"{large:,} operations", "growth: time, memory"]
    if options.old:
        columns.append(Column(options.old, small))
        headings += [f"old, {small:,} operations", "new / old: time, memory"]
    print_row(["model", *headings])
    print_row(["---"] + ["--:"] * len(headings))

    failed = []
    for model in models:
        results = measure(columns, model, options.work, options.turns)
        short, long = results[:2]
        cells = [format_result(short), format_result(long), format_ratios(long, short)]
        if options.old:
            cells += [format_result(results[2]), format_ratios(short, results[2])]
        print_row([model, *cells])
        if not all(result.passed for result in results):
            failed.append(model)
    if failed:
        sys.exit(f"error: a valid history did not pass: {', '.join(failed)}")


if __name__ == "__main__":
    main()
