"""Speaks the protocol of `docs/internals/plugins.md`, for the plugins of pytest and unittest.

PYTEST_DONT_REWRITE
"""

import random
import threading
import traceback
from contextlib import contextmanager

# Tests may patch these modules.
from collections import deque
from itertools import count
from json import dumps, loads
from os import O_RDONLY, O_RDWR, close, environ, fstat, getpid, read, write
from os import open as open_file
from sys import _getframe, modules
from types import MethodType
from weakref import WeakValueDictionary

CHANNEL = open_file("/dev/assertions", O_RDWR)
PID = getpid()
RESUME_FILE = "/run/protosim/resume"

# The suite of a protosim.toml gets no answers.
IS_TARGETED = "PROTOSIM_TARGETED" in environ

# The simulator splits longer lines. The end of a traceback matters most.
MAX_TEXT = 50_000

random_state = None
thread_errors = []
# The message of the latest assertion that has failed.
last_check = None

# The instances of `random.Random` that the operating system has seeded, in the order of that.
unseeded = WeakValueDictionary()
original_seed = random.Random.seed
original_setstate = random.Random.setstate
original_getstate = random.Random.getstate

# The generator behind the functions of the module, and whether the project has chosen its state.
SHARED = random.random.__self__
is_seeded_by_project = False
# The latest states that were read from it although the project had chosen none. Libraries such as
# Hypothesis put those back when they are done.
saved_states = deque(maxlen=8)

# An extreme value lies within this share of its range. The rest of it is still random, so that an ID
# or a key stays unique.
EXTREME_SHARE = 1000
# The generators that have been prepared for an extreme draw, by their IDs.
prepared = {}


def disown(generator, is_chosen):
    """A generator whose state the project has chosen must return exactly its usual numbers."""
    global is_seeded_by_project
    if generator is SHARED:
        is_seeded_by_project = is_chosen
    unseeded.pop(id(generator), None)
    remove_extreme_draw(generator)


# These have the names of the methods that they replace, because pickle stores a method by its name.
def seed(generator, a=None, version=2):
    disown(generator, a is not None)
    # The names of temporary files would make most tests look random.
    is_for_files = "tempfile" in getattr(_getframe(1).f_back, "f_globals", {}).get("__name__", "")
    is_plain = type(generator) is random.Random and generator is not SHARED
    if a is None and is_plain and not is_for_files:
        unseeded[id(generator)] = generator
    original_seed(generator, a, version)


def getstate(generator):
    # The draws after this point may be repeated, and must then be the same.
    remove_extreme_draw(generator)
    state = original_getstate(generator)
    if generator is SHARED and not is_seeded_by_project:
        saved_states.append(state)
    return state


def setstate(generator, state):
    disown(generator, state not in saved_states)
    original_setstate(generator, state)


def shared_random(generator):
    return generator.random()


shared_random.__name__ = "random"
random.Random.seed = seed
random.Random.getstate = getstate
random.Random.setstate = setstate
# The module has bound its functions already, so they would bypass all of this.
random.seed = SHARED.seed
random.getstate = SHARED.getstate
random.setstate = SHARED.setstate
random.random = MethodType(shared_random, SHARED)


def add_extreme_draw(generators, is_high, after):
    """Makes one draw of these generators take an extreme value, after some ordinary ones."""
    draws = count(-after)

    def prepare(generator):
        def fraction():
            value = random.Random.random(generator)
            if next(draws) != 0:
                return value
            return (value + (EXTREME_SHARE - 1 if is_high else 0)) / EXTREME_SHARE

        def below(limit):
            value = random.Random._randbelow(generator, limit)
            if next(draws) != 0:
                return value
            value //= EXTREME_SHARE
            return limit - 1 - value if is_high else value

        methods = {"random": fraction, "_randbelow": below}
        # The project may have replaced them itself.
        if not methods.keys() & vars(generator).keys():
            vars(generator).update(methods)
            prepared[id(generator)] = (generator, methods)

    for generator in generators:
        prepare(generator)


def remove_extreme_draw(generator):
    _, methods = prepared.pop(id(generator), (None, {}))
    for name, method in methods.items():
        if vars(generator).get(name) is method:
            del vars(generator)[name]


def unseeded_generators():
    # Unlike an iteration, this copy is safe from other threads.
    generators = [reference() for reference in unseeded.valuerefs()]
    return [generator for generator in generators if generator is not None]


def random_states():
    return [original_getstate(generator) for generator in (SHARED, *unseeded_generators())]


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
    """Returns the words of the answer after `run`, or None for another answer."""
    # A forked child that falls back into the runner would take its parent's answers.
    if getpid() != PID:
        return [0]
    write_report(event=event, test=test, **details)
    if IS_TARGETED:
        return [0]
    verb, *words = read(CHANNEL, 64).decode().split()
    return words if verb == "run" else None


def collected():
    """Returns whether the runner must follow `listed_tests`."""
    watch_checks()
    return send("collected") is None


def started(test, file):
    """Returns whether the test must run."""
    return send("started", test, file=file) is not None


def ready(test):
    """Returns a number that differs between runs."""
    global random_state
    number, *words = send("ready", test)
    reseed(number)
    if words and words[0] in ("low", "high"):
        add_extreme_draw(own_generators(), is_high=words[0] == "high", after=int(words[1]))
    random_state = random_states()
    return int(number)


def own_generators():
    """The generators for which the project has not chosen a seed."""
    return ([] if is_seeded_by_project else [SHARED]) + unseeded_generators()


def reseed(number):
    """Each test needs its own random numbers in each run."""
    for index, generator in enumerate(own_generators()):
        original_seed(generator, None if number is None else f"{number} {index}")


def finished(event, test, text=""):
    uses = {}
    if random_state is not None and random_states() != random_state:
        uses["randomness"] = True
    for generator, _ in list(prepared.values()):
        remove_extreme_draw(generator)
    # The test may have caught that assertion, and failed for another reason.
    headline = last_check.partition("\n")[0] if isinstance(last_check, str) else ""
    is_check = headline != "" and headline in text
    text = "\n".join([text, *thread_errors[:1]])
    thread_errors.clear()
    send(event, test, text=text[-MAX_TEXT:], uses=uses, is_check=is_check)


def watch_checks():
    """Reports the moment at which an assertion fails. Its test may still wait long in its cleanup."""
    formatters = (
        (modules.get("_pytest.assertion.rewrite"), "_format_explanation"),
        (getattr(modules.get("unittest"), "TestCase", None), "_formatMessage"),
    )
    for owner, name in formatters:
        if hasattr(owner, name):
            setattr(owner, name, reporting_check(getattr(owner, name)))


def reporting_check(format_message):
    def wrapper(*arguments, **options):
        global last_check
        last_check = format_message(*arguments, **options)
        # A forked child may have closed the descriptor, and opened a file in its place.
        if getpid() == PID:
            write(CHANNEL, b'{"event": "check"}\n')
        return last_check

    return wrapper


def note_uncaught(victim, error):
    lines = traceback.format_exception(type(error), error, error.__traceback__, -2, chain=False)
    thread_errors.append(f"Meanwhile, {victim} has died:\n" + "".join(lines[1:]))


@contextmanager
def replacing(owner, name, wrap):
    """Wraps an attribute for a while, unless it is missing. The project may replace it too."""
    original = getattr(owner, name, None)
    if original is None:
        yield
        return
    wrapper = wrap(original)
    setattr(owner, name, wrapper)
    try:
        yield
    finally:
        if getattr(owner, name) is wrapper:
            setattr(owner, name, original)


@contextmanager
def watching_threads():
    """Notes uncaught exceptions. They often explain a failure, but runners print them elsewhere."""

    def of_threads(original):
        def hook(error):
            if isinstance(error.exc_value, Exception):
                note_uncaught("a thread", error.exc_value)
            original(error)

        return hook

    def of_callbacks(original):
        def handler(loop, context):
            # A task is reported when it is collected, which may be during any later test.
            if "handle" in context and isinstance(context.get("exception"), Exception):
                note_uncaught("a callback", context["exception"])
            original(loop, context)

        return handler

    event_loop = getattr(modules.get("asyncio"), "BaseEventLoop", None)
    with replacing(threading, "excepthook", of_threads):
        with replacing(event_loop, "default_exception_handler", of_callbacks):
            yield
