"""Speaks the protocol of `plugin.rs`, for the plugins of pytest and unittest."""

import random
import threading
import traceback
from contextlib import contextmanager

# Tests may patch these modules.
from json import dumps, loads
from os import O_RDONLY, O_RDWR, close, environ, fstat, getpid, read, write
from os import open as open_file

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


class NewOrder(Exception):
    """The runner must begin again, with the tests that `listed_tests` returns."""


def listed_tests():
    file = open_file(RESUME_FILE, O_RDONLY)
    names = loads(read(file, fstat(file).st_size))
    close(file)
    return names


def send(event, test="", **details):
    """Returns the random number in the answer, or None if the test must be skipped."""
    # A forked child that falls back into the runner would take its parent's answers.
    if getpid() != PID:
        return 0
    line = dumps({"event": event, "test": test, **details}, ensure_ascii=False)
    write(CHANNEL, line.encode(errors="replace") + b"\n")
    if IS_TARGETED:
        return 0
    answer = read(CHANNEL, 64).split()
    if answer[0] == b"order":
        raise NewOrder
    return int(answer[1]) if answer[0] == b"run" else None


def started(test, file):
    """Returns whether the test must run."""
    return send("started", test, file=file) is not None


def ready(test):
    """Returns a number that differs between runs."""
    global random_state
    number = send("ready", test)
    reseed(number)
    random_state = random.getstate()
    return number


def reseed(number):
    """Each run needs its own random numbers, unless the project has chosen a seed."""
    if random.getstate() == INITIAL_RANDOM_STATE:
        random.seed(number)


def finished(event, test, text=""):
    uses = {}
    if random_state is not None and random.getstate() != random_state:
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
