"""A shop with a watchdog, a token that lasts an hour, and records that expire after an hour."""

import os
import socket
import sys
import threading
import time

HOUR = 3600


def watchdog():
    while True:
        before = time.monotonic()
        time.sleep(10)
        if time.monotonic() - before > 30:
            print("FATAL: the lease has expired")
            os._exit(1)


def fixed_rate_timer():
    due = time.monotonic()
    while True:
        due += 1
        time.sleep(max(0, due - time.monotonic()))


def shop(variant):
    thread = {"watchdog": watchdog, "fixed-rate": fixed_rate_timer}.get(variant)
    threading.Thread(target=thread).start()
    login = time.monotonic()
    orders = {}
    server = socket.create_server(("", 80))
    while True:
        with server.accept()[0] as client:
            path = client.recv(999).split()[1]
            if variant != "stale-token" or time.monotonic() < login + HOUR:
                orders[path] = time.time()
            recent = [order for order, at in orders.items() if time.time() < at + HOUR]
            client.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + b"\n".join(recent))


def echo():
    server = socket.create_server(("", 80))
    while True:
        client = server.accept()[0]
        threading.Thread(target=lambda own: own.send(own.recv(4)), args=[client]).start()


def pool():
    plain = socket.create_connection(("echo", 80), timeout=2)
    probed = socket.create_connection(("echo", 80), timeout=2)
    probed.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    probed.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 2)
    time.sleep(8)
    for name, connection in ("plain", plain), ("keepalive", probed):
        # This would fail if the connection had been told.
        connection.send(b"ping")
        try:
            print(name, connection.recv(4).decode())
        except OSError as error:
            print(name, error)


globals()[sys.argv[1]](*sys.argv[2:])
