"""Lists the asyncio tasks of the process in which it runs, and then ends that process.

Each task is a line `task ERROR`, followed by a line `frame FUNCTION LINE FILE` for each frame,
innermost first. The error is empty while the task waits. Tabs separate the fields.
"""

import contextlib
import gc
import os
import sys
import traceback


def awaiting_frames(coroutine):
    while frame := getattr(coroutine, "cr_frame", None) or getattr(coroutine, "gi_frame", None):
        yield frame, frame.f_lineno
        coroutine = getattr(coroutine, "cr_await", None) or getattr(coroutine, "gi_yieldfrom", None)


def describe(task):
    if not task.done():
        error, frames = "", awaiting_frames(task.get_coro())
    # This flag stays set until some code has retrieved the exception.
    elif task._log_traceback:
        exception = task.exception()
        error = " ".join(f"{type(exception).__name__}: {exception}".splitlines())
        frames = traceback.walk_tb(exception.__traceback__)
    else:
        return []
    lines = [f"frame\t{f.f_code.co_name}\t{line}\t{f.f_code.co_filename}" for f, line in frames]
    return [f"task\t{error}", *reversed(lines)]


try:
    # `asyncio.all_tasks` would leave out the tasks that have died.
    gc.unfreeze()
    task_class = sys.modules["asyncio"].Task
    for task in [each for each in gc.get_objects() if issubclass(type(each), task_class)]:
        # One exception that cannot be printed must not hide the other tasks.
        with contextlib.suppress(Exception):
            for line in describe(task):
                os.write(1, f"{line}\n".encode(errors="replace"))
finally:
    os._exit(0)
