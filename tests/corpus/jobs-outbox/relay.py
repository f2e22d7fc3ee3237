import os, socket, threading, time

BUGS = os.environ["BUGS"].split(",")


def send(message):
    time.sleep(0.5)  # Rendering.
    with socket.create_connection(("api.mail.example", 80), 2) as link:
        link.sendall(f"POST / HTTP/1.0\r\nContent-Length: {len(message)}\r\n\r\n{message}".encode())
        if b" 200 " not in link.makefile("rb").read():
            raise OSError("not accepted")


def deliver(message):
    while True:
        try:
            return send(message)
        except OSError as error:
            print(f"error: cannot send {message}: {error}")
            if "drops-on-error" in BUGS:
                return


def relay():
    while True:
        for message in sorted(os.listdir("outbox")):
            if "deletes-first" in BUGS:
                os.remove(f"outbox/{message}")
                deliver(message)
            else:
                deliver(message)
                os.remove(f"outbox/{message}")
        time.sleep(1)


threading.Thread(target=relay, daemon=True).start()
listener = socket.create_server(("", 8000))
while True:
    try:
        with listener.accept()[0] as client:
            client.settimeout(1)
            if request := client.recv(999).split():
                open(b"outbox" + request[1], "w").close()
                os.sync()
                client.sendall(b"HTTP/1.0 200 OK\r\n\r\n")
    except OSError:
        pass
