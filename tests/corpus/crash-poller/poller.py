import os, socket, time

BUGS = os.environ["BUGS"].split(",")
RETRIED = ConnectionError if "unhandled-timeout" in BUGS else OSError

while True:
    time.sleep(0.5)
    try:
        with socket.create_connection(("prices", 7000), 1) as link:
            link.sendall(b"tea\n")
            reply = link.recv(99)
    except RETRIED as error:
        print("retrying after an error:", error)
        continue
    if reply or "empty-reply" in BUGS:
        print("tea costs", int(reply))
