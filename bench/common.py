"""Installs packages and measures CPU time, for the scripts of this directory."""

import contextlib
import ctypes
import math
import os
import signal
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PACKAGES = ROOT / "target/packages"

# The next argument of each command is the directory.
CONDA = ["micromamba", "create", "-qy", "-c", "conda-forge", "-p"]
PIP = [sys.executable, "-m", "pip", "install", "-q", "--target"]
NPM = ["npm", "install", "--silent", "--prefix"]


def open_counter():
    """Counts the CPU time of all descendants. `getrusage` would miss the simulated programs."""
    software, task_clock, inherit_and_exclude_kernel, perf_event_open = 1, 1, 0b100010, 298
    attributes = struct.pack("IIQ24xQ16x", software, 64, task_clock, inherit_and_exclude_kernel)
    counter = ctypes.CDLL(None).syscall(perf_event_open, attributes, 0, -1, -1, 0)
    if counter < 0:
        sys.exit("cannot count CPU time: set the sysctl kernel.perf_event_paranoid to 2 or less")
    return lambda: int.from_bytes(os.read(counter, 8), "little") / 1e9


def run_with_budget(command, directory, cpu, budget):
    """Runs protosim, interrupts it after `budget` seconds of the counter `cpu`, and returns its
    output. `directory` also holds its cache."""
    end = cpu() + budget
    with tempfile.TemporaryFile("w+") as output:
        process = subprocess.Popen(list(map(str, command)), stdout=output,
                                   stderr=output, cwd=directory,
                                   env=os.environ | {"XDG_CACHE_HOME": str(directory)})
        while process.poll() is None:
            if cpu() > end:
                process.send_signal(signal.SIGINT)
                end = math.inf
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(0.25)
        output.seek(0)
        if process.returncode in (2, 14):
            sys.exit(output.read())
        return output.read()


def log(text):
    print(text, file=sys.stderr, flush=True)


def debian_version(name):
    """Returns None if the package is not installed."""
    query = ["dpkg-query", "--show", "--showformat=${db:Status-Status} ${source:Upstream-Version}"]
    found = subprocess.run([*query, name], capture_output=True, text=True, check=False).stdout
    return found.split()[1] if found.startswith("installed ") else None


def install_once(installer, directory, *packages):
    if not directory.exists():
        subprocess.run([*installer, directory, *packages], check=True)
