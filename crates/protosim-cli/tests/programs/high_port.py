"""A correct proxy on gRPC's port, which lies in the ephemeral range. Its backend is down."""

import socket, sys, threading


def serve(connection):
    with connection:
        while request := connection.recv(99):
            assert request == b"get", "a bad request ends only the thread of its connection"
            with socket.socket() as backend:
                connection.send(b"down" if backend.connect_ex(("backend", 80)) else b"up")


def proxy():
    listener = socket.create_server(("", 50051))
    while True:
        threading.Thread(target=serve, args=[listener.accept()[0]]).start()


def client():
    connection = socket.create_connection(("proxy", 50051))
    for request, reply in [(b"get", b"down")] * 250 + [(b"bad", b"")]:
        connection.send(request)
        assert connection.recv(99) == reply


{"proxy": proxy, "client": client}[sys.argv[1]]()
