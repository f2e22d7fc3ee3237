"""A server whose connection pool is empty. Its idle workers wait for a lock, which is harmless."""

import socket
from queue import Queue
from threading import Lock, Thread

tasks = Queue()
connections = Queue()
turn = Lock()


def idle_worker():
    with turn:
        tasks.get()


def handle(client):
    client.recv(1024)
    connections.get()


for _ in range(3):
    Thread(target=idle_worker).start()
listener = socket.create_server(("", 8000))
while True:
    Thread(target=handle, args=[listener.accept()[0]]).start()
