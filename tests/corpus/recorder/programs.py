"""Reads the programs' bugs.toml files, whose keys the README explains."""

import tomllib
from dataclasses import dataclass, field
from fnmatch import fnmatch
from pathlib import Path

CORPUS = Path(__file__).resolve().parent.parent
REPOSITORY = CORPUS.parent.parent


class CorpusError(Exception):
    """Invalid input or a broken tool. It must never count as a found or a missed bug."""


@dataclass
class Program:
    name: str
    about: str
    bugs: dict[str, str]
    build: str = ""
    images: list[str] = field(default_factory=list)
    seeds: int = 100
    gate: list[str] = field(default_factory=list)

    @property
    def is_pair(self):
        return len(self.bugs) == 2

    def witness(self, bug):
        """The file name of a handwritten scenario that triggers the bug, if there is one."""
        path = CORPUS / self.name / f"{bug}.json"
        return path.name if path.exists() else None


def read_program(path):
    try:
        program = Program(path.parent.name, **tomllib.loads(path.read_text()))
    except (TypeError, tomllib.TOMLDecodeError) as error:
        raise CorpusError(f"{path}: {error}. tests/corpus/README.md lists the keys") from error
    for bug in program.gate:
        if bug not in program.bugs:
            raise CorpusError(f"{path}: `gate` names `{bug}`, which is not in [bugs]")
    return program


def read_programs(patterns):
    """The programs that match any of the patterns, or all if there are none."""
    names = sorted(path.parent.name for path in CORPUS.glob("*/bugs.toml"))
    selected = set()
    for pattern in patterns or ["*"]:
        matches = {name for name in names if fnmatch(name, pattern)}
        if not matches:
            raise CorpusError(f"no program matches `{pattern}`. There are: {', '.join(names)}")
        selected |= matches
    return [read_program(CORPUS / name / "bugs.toml") for name in sorted(selected)]
