"""Speaks the protocol of `docs/internals/plugins.md`, for the plugins of pytest and unittest.

PYTEST_DONT_REWRITE
"""

import random
import threading
import traceback
from contextlib import contextmanager

# Tests may patch these modules.
from json import dumps, loads
from os import O_RDONLY, O_RDWR, close, environ, fstat, getpid, read, write
from os import open as open_file
from sys import _getframe
from weakref import WeakValueDictionary

CHANNEL = open_file("/dev/assertions", O_RDWR)
PID = getpid()
RESUME_FILE = "/run/protosim/resume"

# The suite of a protosim.toml gets no answers.
IS_TARGETED = "PROTOSIM_TARGETED" in environ

# The simulator splits longer lines. The end of a traceback matters most.
MAX_TEXT = 50_000

INITIAL_RANDOM_STATE = random.getstate()
random_state = None
thread_errors = []

# The instances of `random.Random` that the operating system has seeded, in the order of that.
unseeded = WeakValueDictionary()
original_seed = random.Random.seed
original_setstate = random.Random.setstate


def note_seed(generator, a=None, version=2):
    unseeded.pop(id(generator), None)
    # The names of temporary files would make most tests look random.
    is_for_files = "tempfile" in getattr(_getframe(1).f_back, "f_globals", {}).get("__name__", "")
    if a is None and type(generator) is random.Random and not is_for_files:
        unseeded[id(generator)] = generator
    original_seed(generator, a, version)


def note_state(generator, state):
    unseeded.pop(id(generator), None)
    original_setstate(generator, state)


random.Random.seed = note_seed
random.Random.setstate = note_state


def unseeded_generators():
    # Unlike an iteration, this copy is safe from other threads.
    generators = [reference() for reference in unseeded.valuerefs()]
    return [generator for generator in generators if generator is not None]


def random_states():
    return [generator.getstate() for generator in (random, *unseeded_generators())]


def listed_tests():
    file = open_file(RESUME_FILE, O_RDONLY)
    names = loads(read(file, fstat(file).st_size))
    close(file)
    return names


def write_report(**report):
    write(CHANNEL, dumps(report, ensure_ascii=False).encode(errors="replace") + b"\n")


def greet(event, runner, version):
    write_report(event=event, runner=runner, version=version)


def pytest_addoption():
    """pytest calls this hook as soon as it loads this module, even if it never loads the plugin."""
    import pytest

    greet("hello", "pytest", pytest.__version__)


def send(event, test="", **details):
    """Returns the random number in the answer, or None if that is not `run`."""
    # A forked child that falls back into the runner would take its parent's answers.
    if getpid() != PID:
        return 0
    write_report(event=event, test=test, **details)
    if IS_TARGETED:
        return 0
    answer = read(CHANNEL, 64).split()
    return int(answer[1]) if answer[0] == b"run" else None


def collected():
    """Returns whether the runner must follow `listed_tests`."""
    return send("collected") is None


def started(test, file):
    """Returns whether the test must run."""
    return send("started", test, file=file) is not None


def ready(test):
    """Returns a number that differs between runs."""
    global random_state
    number = send("ready", test)
    if random_state is None:
        reseed(number)
    random_state = random_states()
    return number


def reseed(number):
    """Each run needs its own random numbers, unless the project has chosen a seed."""
    if random.getstate() == INITIAL_RANDOM_STATE:
        random.seed(number)
    for index, generator in enumerate(unseeded_generators()):
        original_seed(generator, None if number is None else f"{number} {index}")


def finished(event, test, text=""):
    uses = {}
    if random_state is not None and random_states() != random_state:
        uses["randomness"] = True
    text = "\n".join([text, *thread_errors[:1]])
    thread_errors.clear()
    send(event, test, text=text[-MAX_TEXT:], uses=uses)


@contextmanager
def watching_threads():
    """Notes uncaught exceptions. They often explain a failure, but runners print them elsewhere."""
    original = getattr(threading, "excepthook", None)

    def note(error):
        lines = traceback.format_exception(error.exc_type, error.exc_value, error.exc_traceback, -2)
        thread_errors.append("Meanwhile, a thread has died:\n" + "".join(lines[1:]))
        original(error)

    threading.excepthook = note
    try:
        yield
    finally:
        if threading.excepthook is note:
            threading.excepthook = original
