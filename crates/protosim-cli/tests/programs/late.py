"""Programs that make progress only when their connection to the machine `gate` has broken.

Usage: late.py gate | client KEEPALIVE | replica KEEPALIVE [wrong]

The tests start these programs many times, so they avoid the slow imports `socket` and `threading`.
"""

import _socket
import _thread
import os
import sys

has_broken = False


def connect(host):
    connection = _socket.socket()
    connection.connect((host, 7000))
    return connection


def await_broken_connection():
    global has_broken
    gate = connect(b"gate")
    gate.setsockopt(_socket.SOL_SOCKET, _socket.SO_KEEPALIVE, 1)
    gate.setsockopt(_socket.IPPROTO_TCP, _socket.TCP_KEEPIDLE, int(sys.argv[2]))
    try:
        gate.recv(1)
    except ConnectionError:
        pass
    gate.close()
    has_broken = True


def ask_primary(line):
    primary = connect(b"db")
    primary.sendall(line.encode())
    with open(primary.detach()) as lines:
        return lines.readline()


def serve(answer):
    listener = _socket.socket()
    listener.setsockopt(_socket.SOL_SOCKET, _socket.SO_REUSEADDR, 1)
    listener.bind(("", 7000))
    listener.listen()
    while True:
        with open(listener._accept()[0]) as lines:
            for line in lines:
                os.write(lines.fileno(), answer(line).encode())


if sys.argv[1] == "gate":
    serve(str)
elif sys.argv[1] == "client":
    await_broken_connection()
else:
    _thread.start_new_thread(await_broken_connection, ())
    serve(lambda line: ask_primary(line) if has_broken and "wrong" not in sys.argv else "null\n")
