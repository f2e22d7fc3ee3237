"""Each change saves a new version under a timestamp. The largest one counts as the latest."""

import json, os, socket, sys, time

BUGS = os.environ["BUGS"].split(",")
versions = {0: []}


def call(host, message):
    try:
        with socket.create_connection((host, 7000), 0.5) as peer:
            peer.sendall(json.dumps(message).encode())
            return json.loads(peer.recv(9999))
    except (OSError, ValueError):
        return {"outcome": "unknown"}


def db(message):
    latest = max(versions)
    if message["f"] == "read":
        return {"outcome": "ok", "value": [latest, versions[latest]]}
    if message["parent"] != latest:
        return {"outcome": "fail"}
    versions[message["time"]] = versions[latest] + [message["value"]]
    return {"outcome": "ok"}


def web(operation):
    if not (latest := call("db", {"f": "read"}).get("value")):
        return {"outcome": "fail"}
    if operation["f"] == "read":
        return {"outcome": "ok", "value": latest[1]}
    timestamp = time.time_ns()
    if "trusts-clock" not in BUGS:
        timestamp = max(timestamp, latest[0] + 1)
    return call("db", operation | {"parent": latest[0], "time": timestamp})


if sys.argv[1] == "client":
    for operation in map(json.loads, sys.stdin):
        print(json.dumps(call(operation["server"], operation)), flush=True)


listener = socket.create_server(("", 7000))
while True:
    try:
        with listener.accept()[0] as peer:
            peer.settimeout(0.5)
            peer.sendall(json.dumps(globals()[sys.argv[1]](json.loads(peer.recv(9999)))).encode())
    except (OSError, ValueError):
        pass
