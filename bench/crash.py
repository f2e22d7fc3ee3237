#!/usr/bin/env python3
"""Compares the CPU time that two executables need for all kills of `protosim crash`.

The programs come from PyPI, and are installed in the work directory unless it has them already.
"""

import argparse
import json
import resource
import subprocess
import sys
from pathlib import Path

CHROMA = """import sys, chromadb
settings = chromadb.Settings(anonymized_telemetry=False)
client = chromadb.PersistentClient("db", settings=settings)
docs = client.get_or_create_collection("docs", embedding_function=None)
if sys.argv[1] == "show":
    found = docs.get(include=["documents"])
    print(sorted(zip(found["ids"], found["documents"])))
else:
    docs.upsert(ids=[sys.argv[2]], documents=["text"], embeddings=[[1.0, 2.0, 3.0]])
"""

# For each row, a script that prepares its directory, and the arguments of `protosim crash`.
ROWS = {
    "chroma": (
        f"""test -e ../venv || {sys.executable} -m venv ../venv
        ../venv/bin/pip install --quiet chromadb==1.5.9
        cat >store.py <<'END'\n{CHROMA}END
        ../venv/bin/python store.py put a""",
        ["--state", "VENV/bin/python store.py show"]
        + ["--", "VENV/bin/python", "store.py", "put", "b"],
    ),
    "pip": (
        f"""{sys.executable} -m venv env
        env/bin/pip download --quiet --no-deps requests==2.32.3""",
        ["--", "env/bin/pip", "install", "--no-index", "--no-deps", "--disable-pip-version-check"]
        + ["requests-2.32.3-py3-none-any.whl"],
    ),
    "git": (
        """git init --quiet
        for n in $(seq 30); do
          echo $n >file$((n % 5))
          git add --all
          git -c user.name=a -c user.email=a@example.com commit --quiet --message $n
        done""",
        ["--recover", "find .git -name '*.lock' -delete -o -name packed-refs.new -delete"]
        + ["--state", "git fsck >&2; git log --format=%s", "--", "git", "gc"],
    ),
}


def children_cpu_seconds():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(executable, directory, arguments):
    """Returns the CPU seconds of a complete search, and its record."""
    options = ["--only-faults", "kill", "--jobs", "1", "--duration", "1h", "--format", "json"]
    before = children_cpu_seconds()
    done = subprocess.run(
        [executable.resolve(), "crash", *options, *arguments],
        cwd=directory,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    )
    if done.returncode not in (0, 10):
        sys.exit(f"{executable} has no verdict:\n{done.stdout}{done.stderr}")
    return children_cpu_seconds() - before, json.loads(done.stdout)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", type=Path)
    parser.add_argument("new", type=Path)
    parser.add_argument("work", type=Path, help="a directory for the programs and their files")
    parser.add_argument("--only", choices=ROWS, action="append")
    args = parser.parse_args()

    print("| command | kills | old, CPU s | new, CPU s | new / old |\n|---|--:|--:|--:|--:|")
    for name in args.only or ROWS:
        script, arguments = ROWS[name]
        # An old executable sees nothing beside the directory under a relative path.
        venv = (args.work / "venv").resolve()
        arguments = [argument.replace("VENV", str(venv)) for argument in arguments]
        directory = args.work / name
        if not directory.exists():
            directory.mkdir(parents=True)
            subprocess.run(["sh", "-ec", script], cwd=directory, check=True)
        old, old_record = measure(args.old, directory, arguments)
        new, new_record = measure(args.new, directory, arguments)
        if old_record["exit_code"] != new_record["exit_code"]:
            sys.exit(f"{name}: the verdicts differ")
        kills = f"{old_record['trials']['kill']}, {new_record['trials']['kill']}"
        print(f"| {name} | {kills} | {old:.0f} | {new:.0f} | {new / old:.2f} |", flush=True)


if __name__ == "__main__":
    main()
