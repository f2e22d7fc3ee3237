"""The experiments on one program. Only a failing seed counts: unknown is never a failure."""

from dataclasses import dataclass
from enum import Enum

from .programs import Program

# The seeds that fail vary with the processor and the packages, so the gate has many to spare. They
# cost nothing while the bug is found.
GATE_SEEDS = 400
FIXED_SEEDS_MIN = 5


def signatures_of(findings):
    """Includes those that a sweep has merged into one finding, because `--known` needs them all."""
    signatures = set()
    for finding in findings:
        signatures.update([finding["signature"], *finding.get("also", [])])
    return signatures


@dataclass
class Bug:
    name: str
    first: dict  # The record of a sweep that stops at its first failure.
    whole: dict  # The record of a sweep of all seeds.

    @property
    def is_found(self):
        return self.first["failed"] > 0

    @property
    def signatures(self):
        return signatures_of(self.whole["findings"])


class Visibility(Enum):
    """What becomes of a bug when the other bug of its program is known."""

    REPORTED = "reported"
    PARTLY_HIDDEN = "partly hidden"
    HIDDEN = "hidden"
    MASKED = "masked"


@dataclass
class Result:
    program: Program
    fixed: dict  # The record of the fixed program's sweep.
    bugs: list[Bug]
    visibility: dict[tuple[str, str], Visibility]  # By the known bug and the other one.
    problems: list[str]


def first_failure(workspace, program, bugs, seeds):
    # `--count-failures` leaves out the report, whose experiments are not part of the search.
    return workspace.sweep(program, bugs, range(seeds), "--count-failures", "--max-failures", "1")


def measure_bug(workspace, program, name):
    first = first_failure(workspace, program, [name], program.seeds)
    if not first["failed"]:
        return Bug(name, first, whole=first)
    out = workspace.root / "sweeps" / program.name / name
    whole = workspace.sweep(program, [name], range(program.seeds), "--out", str(out))
    return Bug(name, first, whole)


def measure_visibility(workspace, program, known, other):
    """Sweeps with both bugs, and with the signatures that `known` has alone in `--known`."""
    path = workspace.root / f"known-{program.name}.txt"
    path.write_text("".join(f"{signature} {known.name}\n" for signature in known.signatures))
    shared = known.signatures & other.signatures
    if shared == other.signatures:
        return Visibility.HIDDEN  # No sweep could report it.
    seeds = range(program.seeds)
    while seeds:
        sweep = workspace.sweep(program, program.bugs, seeds, "--known", str(path),
                                "--max-failures", "1")
        new = signatures_of(finding for finding in sweep["findings"] if not finding.get("known"))
        if new & (other.signatures - shared):
            return Visibility.PARTLY_HIDDEN if shared else Visibility.REPORTED
        # A signature that neither bug has alone could belong to either, so the search goes on.
        seeds = seeds[sweep["seeds"]:]
    return Visibility.HIDDEN if shared else Visibility.MASKED


def fixed_problems(program, fixed):
    for failure in fixed["failures"]:
        yield f"{program.name} (fixed): seed {failure['seed']} violates {failure['property']}"


def witness_problems(workspace, program):
    for bug in program.bugs:
        if witness := program.witness(bug):
            if workspace.simulate(program, [bug], "run", witness)["verdict"] != "fail":
                yield f"{program.name}: {witness} does not trigger its bug"
            if workspace.simulate(program, [], "run", witness)["verdict"] == "fail":
                yield f"{program.name}: the fixed program fails in {witness}"


def record(workspace, program):
    bugs = [measure_bug(workspace, program, name) for name in program.bugs]
    # If no seed fails even with the bugs, the fixed program has no false alarm to expose.
    fixed_seeds = program.seeds if any(bug.is_found for bug in bugs) else FIXED_SEEDS_MIN
    fixed = workspace.sweep(program, [], range(fixed_seeds), "--count-failures")
    visibility = {}
    if program.is_pair and all(bug.is_found for bug in bugs):
        for known, other in (bugs, reversed(bugs)):
            outcome = measure_visibility(workspace, program, known, other)
            visibility[known.name, other.name] = outcome
    problems = [*fixed_problems(program, fixed), *witness_problems(workspace, program)]
    return Result(program, fixed, bugs, visibility, problems)


def gate(workspace, program):
    """Yields a problem for each bug of the gate that is lost, and each false alarm."""
    fixed_seeds = FIXED_SEEDS_MIN
    for bug in program.gate:
        sweep = first_failure(workspace, program, [bug], GATE_SEEDS)
        if sweep["failed"]:
            # The fixed program is a control only if it also runs the seed that has failed.
            fixed_seeds = max(fixed_seeds, sweep["seeds"])
        else:
            yield f"{program.name}: {GATE_SEEDS} seeds no longer find `{bug}`"
    fixed = workspace.sweep(program, [], range(fixed_seeds), "--count-failures")
    yield from fixed_problems(program, fixed)
