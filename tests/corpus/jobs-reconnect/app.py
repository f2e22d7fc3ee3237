"""A queue that hands out a job until it is finished or buried, and its worker."""

import os
import socket
import sys
import threading
import time

BUGS = os.environ["BUGS"].split(",")


def queue():
    lists = {"add": [], "finish": [], "bury": []}
    listener = socket.create_server(("", 7000))
    while True:
        with listener.accept()[0] as link:
            try:
                link.settimeout(1)
                verb, *jobs = link.recv(999).decode().split()
                lists.get(verb, []).extend(jobs)
                closed = lists["finish"] + lists["bury"]
                pending = [job for job in lists["add"] if job not in closed]
                answer = {"peek": pending[:1], "done": lists["finish"]}.get(verb, [])
                link.sendall(" ".join(answer).encode() + b"\n")
            except (OSError, ValueError):
                pass


def ask(line, timeout=2):
    with socket.create_connection(("queue", 7000), 2) as link:
        link.settimeout(timeout)
        link.sendall(line.encode())
        return link.recv(999).decode().strip()


def run(job):
    try:
        ask(f"start {job}")
    except OSError:
        if "buries-on-error" in BUGS:
            ask(f"bury {job}")
        raise
    ask(f"finish {job}", None if "no-timeout" in BUGS else 2)


def scheduler():
    while True:
        time.sleep(60)
        try:
            ask("expire")
        except OSError:
            if "scheduler-ends" in BUGS:
                return


def worker():
    threading.Thread(target=scheduler, daemon=True).start()
    failing_since = None
    while True:
        try:
            while job := ask("peek"):
                run(job)
            failing_since = None
        except OSError:
            failing_since = failing_since or time.monotonic()
            if "gives-up" in BUGS and time.monotonic() - failing_since > 600:
                time.sleep(1e7)
            time.sleep(3)
        time.sleep(1)


{"queue": queue, "worker": worker}[sys.argv[1]]()
