import os, socket, threading, time

BUGS = os.environ["BUGS"].split(",")
orders = b""
lock = threading.Lock()


def serve(client):
    global orders
    with client:
        if words := client.recv(999).split():
            if id := words[1][1:]:
                with threading.Lock() if "lost-update" in BUGS else lock:
                    before = orders
                    time.sleep(0.002)  # A round trip to a database.
                    orders = before + id + b"\n"
            client.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + (b"" if id else orders))


listener = socket.create_server(("", 8000))
while True:
    threading.Thread(target=serve, args=listener.accept()[:1]).start()
