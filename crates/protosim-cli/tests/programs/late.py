"""Programs that make progress only when their connection to the machine `gate` has broken.

Usage: late.py gate | client KEEPALIVE | replica KEEPALIVE [wrong]
"""

import contextlib
import socket
import sys
import threading


def await_broken_connection():
    with socket.create_connection(("gate", 7000)) as gate, contextlib.suppress(ConnectionError):
        gate.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        gate.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, int(sys.argv[2]))
        gate.recv(1)


def ask_primary(line):
    with socket.create_connection(("db", 7000)) as primary:
        primary.sendall(line.encode())
        return primary.makefile().readline()


def serve(answer):
    with socket.create_server(("", 7000)) as listener:
        while True:
            with listener.accept()[0] as connection, connection.makefile() as lines:
                for line in lines:
                    connection.sendall(answer(line).encode())


if sys.argv[1] == "gate":
    serve(str)
elif sys.argv[1] == "client":
    await_broken_connection()
else:
    waiter = threading.Thread(target=await_broken_connection)
    waiter.start()
    serve(lambda line: "null\n" if waiter.is_alive() or "wrong" in sys.argv else ask_primary(line))
