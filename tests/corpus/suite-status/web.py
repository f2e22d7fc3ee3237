import os, socket, time

BUGS = os.environ["BUGS"].split(",")
ROOT = "/dev/shm" if "volatile-upload" in BUGS else "/data"


def handle(method, path):
    if os.path.exists("lock"):
        return "503 Service Unavailable"
    if method == "PUT":
        os.mkdir("lock")
        time.sleep(0.5)  # The upload.
        open(ROOT + path, "w").close()
        os.rmdir("lock")
        os.sync()
    return "200 OK" if os.path.exists(ROOT + path) else "404 Not Found"


if "stale-lock" not in BUGS and os.path.exists("lock"):
    os.rmdir("lock")
listener = socket.create_server(("", 8000))
while True:
    try:
        with listener.accept()[0] as client:
            client.settimeout(1)
            if request := client.recv(999).decode().split():
                client.sendall(f"HTTP/1.0 {handle(*request[:2])}\r\n\r\n".encode())
    except OSError:
        pass
