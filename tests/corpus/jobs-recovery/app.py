"""A queue in memory, and its worker."""

import os
import socket
import sys
import time

BUGS = os.environ["BUGS"].split(",")


def queue():
    waiting, taken, done = [], set(), []
    listener = socket.create_server(("", 7000))
    while True:
        with listener.accept()[0] as link:
            try:
                link.settimeout(1)
                verb, *jobs = link.recv(999).decode().split()
                if verb == "add":
                    waiting += jobs
                elif verb == "take":
                    jobs, waiting = waiting[:1], waiting[1:]
                    taken.update(jobs)
                elif verb == "finish":
                    taken.difference_update(jobs)
                    done += jobs
                elif verb == "release":
                    waiting += sorted(taken)
                    taken.clear()
                link.sendall(" ".join(done if verb == "done" else jobs).encode() + b"\n")
            except (OSError, ValueError):
                pass


def once(line):
    with socket.create_connection(("queue", 7000), 2) as link:
        link.sendall(line.encode())
        return link.recv(999).decode().strip()


def ask(line):
    while True:
        try:
            return once(line)
        except OSError:
            time.sleep(1)


def worker():
    # Wait for the queue, and then requeue the job that a restart has interrupted.
    ask("hello")
    if "gives-up" in BUGS:
        try:
            once("release")
        except OSError as error:
            print("recovery failed:", error)
            ask("hello")
    elif "late-release" not in BUGS:
        ask("release")
    while True:
        try:
            job = once("take")
        except OSError:
            ask("release")
            continue
        if job:
            time.sleep(3 if job < "779" else 0)  # The probes after the faults are quick.
            ask(f"finish {job}")
            if "late-release" in BUGS:
                ask("release")
        else:
            time.sleep(1)


{"queue": queue, "worker": worker}[sys.argv[1]]()
