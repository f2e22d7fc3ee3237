import os, socket, threading, time

BUGS = os.environ["BUGS"].split(",")
permits = threading.Semaphore(2)


def call():
    with socket.create_connection(("echo", 7000), 2) as link:
        if "no-timeout" in BUGS:
            link.settimeout(None)
        link.sendall(b"ping\n")
        link.recv(99)


for _ in range(16):
    permits.acquire()
    try:
        call()
    except OSError:
        time.sleep(0.5)
        if "leaks-permit" in BUGS:
            continue
    permits.release()
