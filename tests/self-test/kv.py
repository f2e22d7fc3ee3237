"""A workload for `protosim crash` on a single node of vsr-kv, which must be in PATH.

`format` creates the node. `put` prints each write once the server has acknowledged it, and `show` prints
the same lines for all that the node contains.
"""

import socket
import subprocess
import sys
import time

NODE = ["--directory", "data", "--index", "0", "--nodes", "127.0.0.1:7379"]
KEYS = [f"key{number}" for number in range(12)]


def connect(server):
    while server.poll() is None:
        try:
            return socket.create_connection(("127.0.0.1", 6379)).makefile("rw")
        except ConnectionRefusedError:
            time.sleep(0.05)
    sys.exit("the server has exited")


def ask(connection, command):
    print(command, end="\r\n", file=connection, flush=True)
    return connection.readline().strip()


def put(connection):
    for key in KEYS:
        value = key * 200
        reply = ask(connection, f"SET {key} {value}")
        if reply != "+OK":
            sys.exit(f"SET {key}: {reply}")
        print(key, value, flush=True)


def show(connection):
    for key in KEYS:
        reply = ask(connection, f"GET {key}")
        if not reply.startswith("$"):
            sys.exit(f"GET {key}: {reply}")
        if reply != "$-1":
            print(key, connection.readline().strip())


def main(action):
    if action == "format":
        subprocess.run(["vsr-kv", "format", *NODE], check=True)
        return
    # The server ends with its input.
    command = ["vsr-kv", "serve", *NODE, "--listen", "127.0.0.1:6379", "--follow-stdin"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=sys.stderr) as server:
        {"put": put, "show": show}[action](connect(server))


main(sys.argv[1])
