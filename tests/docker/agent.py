"""Runs the shell script that each connection sends, and answers with its output and a null byte."""

import os
import signal
import socket
import subprocess

signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
server = socket.create_server(("", 9000))
print("listening")
while True:
    connection, (peer, _) = server.accept()
    with connection:
        script = f"peer={peer}\n{connection.makefile().read()}"
        done = subprocess.run(["bash", "-c", script], stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        connection.sendall(done.stdout + b"\0")
