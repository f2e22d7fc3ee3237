"""The body of a job in a test of a queue. The simulator can make it raise, hang or die.

Call `run(id)` or `await run_async(id)` from the function that your worker runs.
"""

import os
import signal
import time

# The simulator answers within this many seconds. A job takes two such steps.
STEP = 0.05
HANG_STEP = 1


class JobError(Exception):
    """The error that the fault `fail-job` raises."""


def run(job):
    """Does the job with this ID, and prints `done ID`."""
    for seconds in _steps(job):
        time.sleep(seconds)


async def run_async(job):
    """Like `run`, but does not block the event loop."""
    import asyncio

    for seconds in _steps(job):
        await asyncio.sleep(seconds)


def _steps(job):
    """Runs a job, and yields the times for which it sleeps."""
    _print(f"protosim-job start {job}")
    yield STEP
    _print(f"protosim-job ask {job}")
    yield STEP
    while (answer := _answer(job)) == "hang":
        _print(f"protosim-job wait {job}")
        yield HANG_STEP
    if answer == "kill":
        os.kill(os.getpid(), signal.SIGKILL)
    if answer == "error":
        raise JobError(f"protosim makes job {job} fail")
    _print(f"done {job}")


def _print(line):
    # Many workers replace `sys.stdout` by a logger.
    os.write(1, f"{line}\n".encode())


def _answer(job):
    try:
        with open(f"/run/protosim/job-{job}", encoding="ascii") as file:
            return file.read()
    except FileNotFoundError:
        return "run"
