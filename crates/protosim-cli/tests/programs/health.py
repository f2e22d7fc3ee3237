"""An agent that polls a hub. Its argument selects a defect, or a harmless look-alike of one."""

import _thread, os, select, sys, time
from _socket import socket

MODE = sys.argv[1]
kept = []


def hub():
    listener = socket()
    listener.bind(("", 80))
    listener.listen()
    while True:
        connection = socket(fileno=listener._accept()[0])
        try:
            is_overloaded = b"/report" in connection.recv(99)
            connection.send(b"HTTP/1.1 503 Busy\r\n\r\n" if is_overloaded else b"HTTP/1.1 200 OK\r\n\r\n")
        except OSError:
            pass
        connection.close()


def proxy():
    import threading

    def forward(connection):
        connection.recv(99)
        connection.send(get("/work"))

    listener = socket()
    listener.bind(("", 80))
    listener.listen()
    while True:
        threading.Thread(target=forward, args=[socket(fileno=listener._accept()[0])]).start()


def get(path):
    connection = socket()
    connection.settimeout(3)
    connection.connect(("proxy" if MODE == "uses-proxy" else "hub", 80))
    connection.send(f"GET {path} HTTP/1.1\r\n\r\n".encode())
    reply = connection.recv(99)
    while MODE == "ignores-eof":
        select.select([connection], [], [])
        connection.recv(99)
    return reply


def on_error():
    if MODE == "socket" or MODE == "pool" and len(kept) < 20:
        kept.append(socket())
    elif MODE == "fatal":
        kept.append(socket())
        assert len(kept) < 15, "the pool is exhausted"
    elif MODE == "thread":
        _thread.start_new_thread(time.sleep, (10**6,))
    elif MODE == "zombie":
        os.posix_spawn("/bin/true", ["true"], {})
    elif MODE == "memory":
        kept.append(bytes(300_000))
    elif MODE == "idle-timeout":
        kept.append((time.monotonic(), socket()))


def heartbeat():
    while True:
        try:
            get("/alive")
        except OSError:
            if MODE in ("dies", "replaced"):
                raise
            if MODE == "gives-up":
                return
            time.sleep(100)
        time.sleep(5)


def agent():
    thread = None
    while True:
        if MODE in ("dies", "replaced", "gives-up", "backs-off"):
            import threading

            if thread is None or MODE == "replaced" and not thread.is_alive():
                thread = threading.Thread(target=heartbeat)
                thread.start()
        if MODE == "data":
            kept.append(bytes(300_000))
        if MODE == "idle-timeout" and kept and time.monotonic() > kept[-1][0] + 60:
            kept.clear()
        try:
            get("/work")
            while MODE == "ignores-503":
                get("/report")
        except OSError:
            on_error()
            if MODE in ("storm", "backoff"):
                time.sleep(0.001 if MODE == "storm" else 0.025)
                continue
        time.sleep(7)


{"hub": hub, "proxy": proxy}.get(MODE, agent)()
