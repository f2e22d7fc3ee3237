"""Reports each test to protosim, and pauses after the collection for its snapshot.

PYTEST_DONT_REWRITE
"""

import atexit
import gc
import random
import sys
from contextlib import suppress

# Tests may patch these modules.
from json import dumps, loads
from os import F_OK, O_WRONLY, _exit, access, environ, urandom, write
from os import open as open_file
from time import sleep

import pytest

RESUME_FILE = "/run/protosim/resume"
CHANNEL = open_file("/dev/assertions", O_WRONLY)
INITIAL_RANDOM_STATE = random.getstate()

# The simulator splits longer lines. The end of a traceback matters most.
MAX_TEXT = 50_000

# One run in this many frees all objects at its exit, where a destructor could hang or crash.
TEARDOWN_PERIOD = 8
skips_teardown = False

# A script that calls `pytest.main` goes on afterwards, and chooses its own exit code.
IS_MAIN_PROGRAM = ("/" + sys.argv[0]).endswith(("/pytest", "/py.test", "/pytest/__main__.py"))

# A full collection writes to, and so copies, each page of the snapshot that has objects. The project's
# own are not frozen: a test may expect one to be collected, or look for it in `gc.get_objects()`.
gc.freeze()

# Another pytest that a test starts must not report to the simulator.
environ["PYTEST_PLUGINS"] = environ["PYTEST_PLUGINS"].rpartition(",")[0]


def send(event, test="", text=""):
    line = dumps({"event": event, "test": test, "text": text[-MAX_TEXT:]}, ensure_ascii=False)
    write(CHANNEL, line.encode(errors="replace") + b"\n")


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_cmdline_main(config):
    # The workers of pytest-xdist would run all tests, and their packets could not be told apart.
    if "PROTOSIM_TARGETED" in environ and hasattr(config.option, "numprocesses"):
        config.option.numprocesses = 0
        config.option.dist = "no"
    outcome = yield
    if skips_teardown and outcome.excinfo is None:
        atexit.register(exit_without_teardown, int(outcome.get_result()))
    else:
        gc.unfreeze()


def exit_without_teardown(code):
    """Python has joined all threads by now. The other exit handlers still get their turn."""
    atexit.unregister(exit_without_teardown)
    atexit._run_exitfuncs()
    for stream in (sys.stdout, sys.stderr):
        with suppress(AttributeError, OSError, ValueError):
            stream.flush()
    _exit(code)


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtestloop(session):
    global skips_teardown
    # Otherwise each run would inherit a collection that is nearly due.
    gc.collect()
    send("collected")
    while not access(RESUME_FILE, F_OK):
        sleep(0.001)
    with open(RESUME_FILE, "rb") as file:
        selected = set(loads(file.read()))
    if selected:
        session.items[:] = [item for item in session.items if item.nodeid in selected]
    # Each run needs its own random numbers, unless the project has chosen a seed.
    if random.getstate() == INITIAL_RANDOM_STATE:
        random.seed()
    skips_teardown = IS_MAIN_PROGRAM and urandom(1)[0] % TEARDOWN_PERIOD != 0
    yield


def pytest_collectreport(report):
    if report.failed:
        send("failed", report.nodeid, report.longreprtext)


def pytest_runtest_logstart(nodeid):
    send("started", nodeid)


outcomes = {}


def pytest_runtest_logreport(report):
    # pytest-rerunfailures renames the outcome of each failed attempt but the last.
    if report.failed or report.outcome == "rerun":
        send("failed", report.nodeid, report.longreprtext)
    elif report.when == "call" and report.passed:
        outcomes[report.nodeid] = "passed"


def pytest_runtest_logfinish(nodeid):
    # A test can still hang in its teardown. After a failure, the simulator ignores this.
    send(outcomes.pop(nodeid, "skipped"), nodeid)


def pytest_sessionfinish(session, exitstatus):
    # The simulator gives such a run no verdict, which is more accurate than a failure.
    if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
        session.exitstatus = pytest.ExitCode.OK
