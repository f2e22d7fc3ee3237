"""Calls the user's function for each job, in a process that stays up like a web server.

The arguments are a file below the working directory, the name of the function, and the ID of a job
for the warm-up. Each input line has the number of a call and the ID of its job. Calls overlap if one
of them takes too long.
"""

import asyncio
import gc
import importlib
import inspect
import os
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor

# A thread is reused while it is idle, so only blocked calls need more than one.
THREADS_MAX = 256

FRAMES_MAX = 4

WARMED_UP = "/tmp/protosim-warmed-up"


def report(text):
    os.write(1, f"protosim-submit {text}\n".encode())


def load(path, name):
    """Imports the file as the worker would, since many queues name a task after its module."""
    sys.path[0] = os.getcwd()
    module = importlib.import_module(path.removesuffix(".py").replace("/", "."))
    if not callable(getattr(module, name, None)):
        sys.exit(f"error: {path} has no function `{name}`")
    return getattr(module, name)


async def submit(function, job):
    if inspect.iscoroutinefunction(function):
        result = function(job)
    else:
        result = await asyncio.get_running_loop().run_in_executor(None, function, job)
    if inspect.isawaitable(result):
        await result


def describe(error):
    """One line with the error and some of its frames, which tabs separate."""
    words = " ".join(traceback.format_exception_only(type(error), error)[-1].split())
    frames = [
        f"at {frame.f_code.co_name} ({frame.f_code.co_filename}:{line})"
        for frame, line in traceback.walk_tb(error.__traceback__)
        if frame.f_globals.get("__name__") not in (__name__, ThreadPoolExecutor.__module__)
    ]
    # The outermost frame is the user's.
    del frames[1 : -(FRAMES_MAX - 1)]
    return "\t".join([words, *reversed(frames)])


async def call(function, number, job):
    try:
        await submit(function, job)
    except Exception as error:
        report(f"{number} {describe(error)}")
    else:
        report(f"{number} ok")


def main():
    loop = asyncio.new_event_loop()
    loop.set_default_executor(ThreadPoolExecutor(THREADS_MAX))
    asyncio.set_event_loop(loop)
    path, name, first_job = sys.argv[1:]
    del sys.argv[1:]
    function = load(path, name)
    # The first call imports and connects, which no run should pay for. Its error fails the boot.
    if not os.path.exists(WARMED_UP):
        loop.run_until_complete(submit(function, first_job))
        os.mkdir(WARMED_UP)
    # A collection would make each run copy all memory of the imported modules.
    gc.freeze()

    # The loop itself does not keep a task alive.
    calls = set()

    def read():
        for line in os.read(0, 65536).decode().splitlines():
            task = loop.create_task(call(function, *line.split()))
            calls.add(task)
            task.add_done_callback(calls.discard)

    loop.add_reader(0, read)
    report("ready")
    loop.run_forever()


if __name__ == "__main__":
    main()
