"""Reports each test to protosim, and pauses after the collection for its snapshot.

PYTEST_DONT_REWRITE
"""

import random

# Tests may patch these modules.
from json import dumps, loads
from os import F_OK, O_WRONLY, access, environ, write
from os import open as open_file
from time import sleep

import pytest

RESUME_FILE = "/run/protosim/resume"
CHANNEL = open_file("/dev/assertions", O_WRONLY)
INITIAL_RANDOM_STATE = random.getstate()

# The simulator splits longer lines. The end of a traceback matters most.
MAX_TEXT = 50_000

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
    yield


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtestloop(session):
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
