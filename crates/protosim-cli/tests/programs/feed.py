"""A broker with a binary protocol, and its clients. The argument selects one of them."""

import contextlib, socket, sys, time

MODE = sys.argv[1]
SUBSCRIBE, PUBLISH, NEWS, ACCEPTED = b"\1", b"\2", b"\3", b"\4"


def broker():
    listener = socket.create_server(("", 80))
    subscriber = None
    while True:
        connection, _ = listener.accept()
        with contextlib.suppress(OSError):
            if connection.recv(1) == SUBSCRIBE:
                subscriber = connection
                continue
            connection.send(ACCEPTED)
            if subscriber:
                subscriber.send(NEWS)


def client():
    while True:
        with contextlib.suppress(OSError), socket.create_connection(("broker", 80)) as connection:
            connection.send(PUBLISH if MODE == "publisher" else SUBSCRIBE)
            while connection.recv(1) == NEWS:
                pass
        time.sleep(10**6 if MODE == "gives-up" else 5)


broker() if MODE == "broker" else client()
