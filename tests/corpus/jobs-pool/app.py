"""A server that spools jobs to files, and a child process that does them."""

import os
import signal
import socket
import time

BUGS = os.environ["BUGS"].split(",")


def start_child():
    if os.fork() > 0:
        return
    while True:
        for job in os.listdir("new"):
            os.rename(f"new/{job}", f"done/{job}")
        time.sleep(1)


def replace_child(*_):
    os.wait()
    if "not-replaced" not in BUGS:
        start_child()


signal.signal(signal.SIGCHLD, replace_child)
start_child()
listener = socket.create_server(("", 7000))
while True:
    with listener.accept()[0] as link:
        try:
            link.settimeout(1)
            _, *jobs = link.recv(999).decode().split()
            for job in jobs:
                open(f"new/{job}", "w").close()
            link.sendall(" ".join(os.listdir("done")).encode() + b"\n")
        except (OSError, ValueError):
            pass
