"""Reports each test to protosim, and lets it choose which ones run.

PYTEST_DONT_REWRITE
"""

import atexit
import gc
import sys
from contextlib import suppress
from copy import copy
from itertools import dropwhile

# Tests may patch these modules.
from os import F_OK, _exit, access, environ, urandom
from time import sleep

import protosim_reporter as reporter
import pytest

# Before version 5, pytest has no names for its exit codes.
NO_TESTS_COLLECTED = 5

# One run in this many frees all objects at its exit, where a destructor could hang or crash.
TEARDOWN_PERIOD = 8
skips_teardown = False

# A script that calls `pytest.main` goes on afterwards, and chooses its own exit code.
IS_MAIN_PROGRAM = ("/" + sys.argv[0]).endswith(("/pytest", "/py.test", "/pytest/__main__.py"))

# A full collection writes to, and so copies, each page of the snapshot that has objects. The project's
# own are not frozen: a test may expect one to be collected, or look for it in `gc.get_objects()`.
gc.freeze()

# A seed that the installed plugins have set since the reporter was loaded is none of the project.
reporter.is_seeded_by_project = False

# Another pytest that a test starts must not report to the simulator.
environ["PYTEST_PLUGINS"] = environ["PYTEST_PLUGINS"].rpartition(",")[0]
environ["PYTEST_ADDOPTS"] = environ.get("PYTEST_ADDOPTS", "").replace("-pprotosim_reporter", "")


# Tests use the ID of their worker to avoid clashes, so a neighbor needs another one.
if environ.pop("PROTOSIM_NEIGHBOR", None):
    environ["PYTEST_XDIST_WORKER"] = "gw1"

# Whether the user's workers of pytest-xdist would run any two tests at the same time.
has_overlapping_workers = False


def statement_range(line, source, assertion=False, astnode=None):
    """Goes by indentation. Parsing each file of a traceback would take most of a failing run."""
    if line >= len(source.lines):
        raise SyntaxError("the source is shorter than its code")
    indentation = indentation_of(source.lines[line])
    end = line + 1
    while end < len(source.lines) and continues(*source.lines[end - 1 : end + 1], indentation):
        indentation = min(indentation, indentation_of(source.lines[end]))
        end += 1
    return astnode, line, end


def continues(previous, line, indentation):
    """Whether a line belongs to the same statement as the previous one."""
    previous = previous.rstrip()
    # A colon begins a block. In a dictionary or a lambda, it rarely ends a line.
    if previous.endswith(":") or not line.strip():
        return False
    closes_bracket = line.lstrip().startswith((")", "]", "}"))
    return closes_bracket or previous.endswith((",", "\\")) or indentation_of(line) > indentation


def indentation_of(line):
    return len(line) - len(line.lstrip())


with suppress(KeyError):
    sys.modules["_pytest._code.code"].getstatementrange_ast = statement_range


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_load_initial_conftests(early_config, args):
    # The files of pytest-cov would be discarded, and its threshold is not meant for one test.
    if not reporter.IS_TARGETED and hasattr(early_config.known_args_namespace, "no_cov"):
        early_config.known_args_namespace.no_cov = True
        args.insert(0, "--no-cov")
    yield


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_cmdline_main(config):
    global has_overlapping_workers
    # The workers of pytest-xdist would run all tests, and what they do could not be told apart.
    if hasattr(config.option, "numprocesses"):
        if config.option.numprocesses:
            reporter.greet("serialized", "pytest", pytest.__version__)
            has_overlapping_workers = are_overlapping(config.option)
        config.option.numprocesses = 0
        config.option.dist = "no"
    if not reporter.IS_TARGETED:
        # A broken test must not hide the later ones.
        config.option.maxfail = 0
    outcome = yield
    if skips_teardown and outcome.excinfo is None:
        atexit.register(exit_without_teardown, int(outcome.get_result()))
    else:
        gc.unfreeze()


def are_overlapping(options):
    has_one_worker = 1 in (options.numprocesses, getattr(options, "maxprocesses", None))
    # The other modes keep some tests on one worker, often because they would clash.
    return not has_one_worker and options.dist in ("no", "load", "worksteal")


def treats_workers_specially(session):
    """Whether the suite needs real workers to keep its tests apart. Two plain processes would clash."""
    config = session.config
    if config.option.basetemp or config.pluginmanager.hasplugin("django"):
        return True
    for item in session.items:
        if {"worker_id", "testrun_uid"} & set(getattr(item, "fixturenames", ())):
            return True
    for plugin in config.pluginmanager.get_plugins():
        path = getattr(plugin, "__file__", None) or ""
        if path.endswith("conftest.py"):
            with open(path, errors="replace") as file:
                text = file.read()
            if "xdist" in text or "workerinput" in text:
                return True
    return False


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
    # Otherwise each run would inherit a collection that is nearly due.
    gc.collect()
    if reporter.IS_TARGETED:
        await_selection(session)
    elif not session.testsfailed or session.config.option.continue_on_collection_errors:
        if has_overlapping_workers and not treats_workers_specially(session):
            reporter.write_report(event="overlapping")
        if reporter.collected():
            reorder(session)
        # The skipped tests always come first, and leaving them out here costs no hooks.
        session.items[:] = list(dropwhile(lambda item: not start(item), session.items))
    yield


def reorder(session):
    items = {item.nodeid: item for item in session.items}
    session.items.clear()
    for name in reporter.listed_tests():
        if name in items:
            if session.items[-1:] != [items[name]]:
                session.items.append(items[name])
            # Other items may run only once. A doctest clears its globals, for example.
            elif hasattr(items[name], "originalname"):
                session.items.append(duplicate(items[name]))


def duplicate(item):
    """The same item would keep its fixtures, and the instance of its class."""
    item = copy(item)
    if hasattr(item, "_initrequest"):
        if getattr(item, "cls", None) is not None:
            vars(item).pop("_obj", None)
            vars(item).pop("_instance", None)
        item._initrequest()
    return item


def await_selection(session):
    reporter.send("collected")
    while not access(reporter.RESUME_FILE, F_OK):
        sleep(0.001)
    selected = set(reporter.listed_tests())
    if selected:
        session.items[:] = [item for item in session.items if item.nodeid in selected]
    reporter.reseed(None)
    choose_teardown(urandom(1)[0])


def choose_teardown(number):
    global skips_teardown
    skips_teardown = IS_MAIN_PROGRAM and number % TEARDOWN_PERIOD != 0


# The test that has started, until it is ready.
starting = None


def start(item):
    global starting
    starting = item
    return reporter.started(item.nodeid, str(getattr(item, "path", None) or item.fspath))


def report_ready():
    global starting
    if starting is not None and not reporter.IS_TARGETED:
        choose_teardown(reporter.ready(starting.nodeid))
    starting = None


def pytest_collectreport(report):
    if report.failed:
        reporter.finished("failed", report.nodeid, report.longreprtext)


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_protocol(item):
    if item is not starting:
        start(item)
    # With pytest-forked, all further steps happen in a child, which cannot report.
    if getattr(item.config.option, "forked", False) or item.get_closest_marker("forked"):
        report_ready()
    yield


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_fixture_setup(fixturedef):
    # A test often races with the threads that its own fixtures start.
    if fixturedef.scope == "function":
        report_ready()
    yield


@pytest.hookimpl(hookwrapper=True, trylast=True)
def pytest_runtest_call():
    report_ready()
    with reporter.watching_threads():
        yield


outcomes = {}


def pytest_runtest_logreport(report):
    # pytest-rerunfailures renames the outcome of each failed attempt but the last.
    if report.failed or report.outcome == "rerun":
        reporter.finished("failed", report.nodeid, report.longreprtext)
    elif report.when == "call" and report.passed:
        outcomes[report.nodeid] = "passed"


def pytest_runtest_logfinish(nodeid):
    # A test can still hang in its teardown. After a failure, the simulator ignores this.
    reporter.finished(outcomes.pop(nodeid, "skipped"), nodeid)


def pytest_sessionfinish(session, exitstatus):
    # The simulator gives such a run no verdict, which is more accurate than a failure.
    if exitstatus == NO_TESTS_COLLECTED:
        session.exitstatus = 0
