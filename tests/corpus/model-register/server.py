import json, os, socket, time

BUGS = os.environ["BUGS"].split(",")
CACHE_SECONDS = 0.05
directory = os.open(".", os.O_RDONLY)
cached = None
expiry = 0


def write(value):
    global expiry
    with open("new", "w") as file:
        print(value, file=file, flush=True)
        os.fsync(file)
    os.rename("new", "value")
    if "no-directory-sync" not in BUGS:
        os.fsync(directory)
    if "stale-cache" not in BUGS:
        expiry = 0
    return b"null"


def read():
    global cached, expiry
    if time.monotonic() >= expiry:
        cached = open("value", "rb").read()
        expiry = time.monotonic() + CACHE_SECONDS
    return cached


os.fsync(directory)  # A killed process may have left an unsynced rename.
listener = socket.create_server(("", 7000))
while True:
    try:
        with listener.accept()[0] as peer:
            peer.settimeout(0.5)
            request = json.loads(peer.recv(999))
            peer.send(write(request["value"]) if request["f"] == "write" else read())
    except (ConnectionError, TimeoutError, ValueError):
        pass
