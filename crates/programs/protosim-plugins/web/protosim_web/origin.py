"""Tells the simulator which line of the application sends the next statement."""

import linecache
import os
import sys

from . import channel

PROJECT = os.getcwd() + "/"
STANDARD_LIBRARY = os.path.dirname(os.__file__) + "/"

# The packages between an application and its database.
PLUMBING = ("aiosqlite", "django/db", "flask_sqlalchemy", "protosim_web", "sqlalchemy", "sqlmodel")

# These wrap the calls of such packages, to measure them.
PLUMBING += ("ddtrace", "django_prometheus", "newrelic", "opentelemetry", "sentry_sdk")


def note_before(cls, name):
    """Patches a method that sends a statement."""
    method = getattr(cls, name)

    def call(*arguments, **options):
        if channel.is_serving:
            note()
        return method(*arguments, **options)

    setattr(cls, name, call)


def note():
    callers = [frame for frame in frames() if not is_plumbing(frame)]
    if not callers:
        return
    # A generic view may have no line in the project.
    frame, *outer = [each for each in callers if is_in_project(each)] or callers[:1]
    location = location_of(frame)
    # A helper that saves any object says little without its caller.
    caller = next((each for each in outer if each.f_globals is not frame.f_globals), None)
    if caller is not None:
        location += f", called from {location_of(caller)}"
    library = None
    if "-packages/" in frame.f_code.co_filename:
        library = f"{location.partition(':')[0]}:{frame.f_code.co_name}"
    channel.send("origin", location=location, code=code_of(frame), library=library)


def location_of(frame):
    path = frame.f_code.co_filename
    _, is_installed, module = path.rpartition("-packages/")
    return f"{module if is_installed else os.path.relpath(path, PROJECT)}:{frame.f_lineno}"


def code_of(frame):
    return linecache.getline(frame.f_code.co_filename, frame.f_lineno).strip()


def frames():
    """The innermost comes first. Asynchronous SQLAlchemy runs in a greenlet, below its caller."""
    frame = sys._getframe()
    greenlet = sys.modules["greenlet"].getcurrent() if "greenlet" in sys.modules else None
    while frame is not None:
        yield frame
        frame = frame.f_back
        if frame is None and greenlet is not None and greenlet.parent is not None:
            greenlet = greenlet.parent
            frame = greenlet.gr_frame


def is_plumbing(frame):
    """Whether it only passes the call on."""
    path = frame.f_code.co_filename
    is_standard = path.startswith(STANDARD_LIBRARY) and "-packages/" not in path
    # The project's own directory, or one above it, may have the name of such a package.
    inner = path[len(PROJECT) - 1 :] if path.startswith(PROJECT) else path
    is_listed = any(f"/{name}/" in inner for name in PLUMBING)
    is_library = is_standard or path.startswith("<") or is_listed
    return is_library or "super(" in code_of(frame)


def is_in_project(frame):
    path = frame.f_code.co_filename
    return path.startswith(PROJECT) and "-packages/" not in path and "middleware" not in path
