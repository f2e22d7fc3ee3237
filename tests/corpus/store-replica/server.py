import json
import socket
import threading
import time

from lines import BUGS, append, records, serve_serially

BACKLOG = 1000
log = list(records("log"))


def run(verb, key, value=None):
    if verb == "set":
        append("log", [key, value])
        log.append([key, value])
    elif verb == "since":
        entries = log[int(key):]
        return [int(key) + len(entries), entries[-BACKLOG:] if "short-backlog" in BUGS else entries]
    return dict(log).get(key)


def follow():
    position = max(records("position"), default=[0])[0]
    while True:
        time.sleep(0.1)
        try:
            with socket.create_connection(("primary", 7000), 1) as link:
                link.sendall(b"since %d\n" % position)
                position, entries = json.loads(link.makefile().readline())
        except (OSError, ValueError):
            continue
        if entries:
            if "position-first" in BUGS and len(entries) > 40:
                append("position", [position])
            append("log", *entries)
            append("position", [position])
            log.extend(entries)


if socket.gethostname() == "replica":
    threading.Thread(target=follow).start()
serve_serially(run)
