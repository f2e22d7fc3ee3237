"""The reports to the simulator, and its commands. `docs/internals/plugins.md` describes them."""

import gc
import sys
import warnings
from contextlib import suppress

# Tests may patch these modules.
from json import dumps, loads
from os import F_OK, O_RDWR, access, environ, read, write
from os import open as open_file
from threading import Lock
from time import sleep

SERVE_FILE = "/run/protosim/serve"
PAUSE_SECONDS = 0.005

# The simulator splits longer lines than these, and JSON may need six bytes for one.
MAX_LINE = 1 << 20
MAX_MESSAGE = 150_000

FRAMING_HEADERS = ("content-length", "transfer-encoding")

device = None

# The test of unittest that is running. pytest has a variable for that.
test = None

# Whether the application is handling a request of a test, and whether this process is a server.
is_in_request = False
is_serving = False

# Each function prepares a library for serving. ORMs come before the drivers that they use.
preparations = []

# For each SQLite connection that waits for the simulator, a lock that its thread wants.
paused = {}


def send(kind, **fields):
    global device
    # On Docker, the device does not exist.
    with suppress(OSError):
        if device is None:
            device = open_file("/dev/assertions", O_RDWR)
        write(device, dumps({"web": kind, **fields}).encode() + b"\n")


def begin_request(method, target, headers, body):
    """Reports a test's request. Returns whether this process must become a server instead."""
    global is_in_request
    own = [(name, value) for name, value in headers if name.lower() not in FRAMING_HEADERS]
    lines = [f"{name}: {value}" for name, value in [*own, ("Content-Length", len(body))]]
    message = "\r\n".join([f"{method} {target} HTTP/1.1", *lines, "", body.decode("latin-1")])
    if len(message) > MAX_MESSAGE:
        send("problem", reason=f"requests of more than {MAX_MESSAGE:,} bytes")
        return False
    name = environ.get("PYTEST_CURRENT_TEST", "").rpartition(" ")[0] or test
    send("request", message=message, test=name)
    sleep(PAUSE_SECONDS)
    is_in_request = True
    return access(SERVE_FILE, F_OK)


def end_request(status, parameters):
    global is_in_request
    if is_in_request:
        is_in_request = False
        respond(None, status, b"", [str(value) for value in parameters])


def respond(call, status, body, parameters=()):
    message = f"HTTP/1.1 {status} \r\n\r\n{body[:MAX_MESSAGE].decode('latin-1')}"
    send("response", call=call, message=message, parameters=parameters, goes_on=call is not None)


def describe(error):
    """The body of the response to a request that has raised an exception."""
    return f"{type(error).__name__}: {error}".encode(errors="replace")


def prepare():
    """Commits what the test has done, so that other connections see it."""
    global is_serving, is_in_request
    is_in_request = False
    # Many suites turn warnings into exceptions, which a real server would not raise.
    warnings.simplefilter("ignore")
    try:
        for preparation in preparations:
            preparation()
    except Exception as error:
        send("problem", reason=f"the test's data cannot be committed: {describe(error).decode()}")
    is_serving = True


def serve(start):
    """Calls `start(call, method, target, headers, body)` for each request, forever."""
    send("serving")
    while True:
        command = loads(read(device, MAX_LINE))
        if command["command"] == "resume":
            paused.pop(command["connection"]).release()
            continue
        if command["command"] == "reseed":
            reseed()
            continue
        head, _, body = command["message"].partition("\r\n\r\n")
        first, *lines = head.split("\r\n")
        method, target, _ = first.split(" ")
        headers = [line.split(": ", 1) for line in lines]
        start(command["call"], method, target, headers, body.encode("latin-1"))


def reseed():
    """The generators were seeded before the fork, so the kernel's new numbers would not reach them."""
    if "numpy.random" in sys.modules:
        with suppress(Exception):
            sys.modules["numpy.random"].seed()
    if "random" in sys.modules:
        generator = sys.modules["random"].Random
        # `isinstance` would evaluate lazy proxies.
        for each in gc.get_objects():
            if issubclass(type(each), generator):
                generator.seed(each)


def await_turn(connection, **statement):
    """Reports a server's statement, and returns when the simulator lets it run."""
    lock = paused[connection] = Lock()
    lock.acquire()
    send("statement", connection=connection, **statement)
    lock.acquire()
