"""How probes reach the containers. Only the faults depend on whether Docker or protosim runs them."""

import os
import socket
import subprocess
import time
from urllib.request import urlopen

SIMULATOR = os.environ.get("PROTOSIM_URL")
PROJECT = "protosim-conformance"

# In the order of their published ports.
AGENTS = ["plain", "limited", "unprivileged", "supervisord", "s6", "tini", "tuned"]
FIRST_PORT = 19000

# For each fault, the commands of Docker that begin and end it.
COMMANDS = {
    "kill": ("kill {container}", "start {container}"),
    "terminate": ("stop {container}", "start {container}"),
    "pause": ("pause {container}", "unpause {container}"),
    "deploy": ("stop {container}", "compose up --detach --force-recreate --no-deps {service}"),
}
pending_ends = []


def shell(service, script, attempts=120):
    """The output of a script in a container, on one line."""
    for _ in range(attempts):
        try:
            address = ("127.0.0.1", FIRST_PORT + AGENTS.index(service))
            with socket.create_connection(address, 120) as connection:
                connection.sendall(script.encode())
                connection.shutdown(socket.SHUT_WR)
                output = connection.makefile().read()
            if output.endswith("\0"):
                return " | ".join(" ".join(line.split()) for line in output[:-1].splitlines())
        except OSError:
            pass
        time.sleep(0.5)
    return "no answer"


def python(statement):
    """A script that prints `ok`, or the error of a Python statement."""
    return f"""python3 -S - <<END
import os, socket, time
try: {statement}; print("ok")
except socket.gaierror: print("unknown name")
except OSError as error: print(error.strerror or error)
END
"""


def connect(host, port):
    return python(f"socket.create_connection(('{host}', {port}), 2)")


def docker(command):
    subprocess.run(["docker", *command.split()], check=True, capture_output=True)


def inject(fault, service):
    if SIMULATOR:
        urlopen(f"{SIMULATOR}/{fault}/{service}").read()
        return
    names = {"service": service, "container": f"{PROJECT}-{service}-1"}
    begin, end = (command.format(**names) for command in COMMANDS[fault])
    docker(begin)
    pending_ends.append(end)


def heal():
    """Ends all faults, in the order in which they have begun."""
    if SIMULATOR:
        urlopen(f"{SIMULATOR}/heal").read()
    while pending_ends:
        docker(pending_ends.pop(0))


def cycle(fault, service):
    inject(fault, service)
    heal()
