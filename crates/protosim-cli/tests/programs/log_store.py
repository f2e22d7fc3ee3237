"""A store for the driver `lines`. Its arguments are its mistakes, and `follow` for a replica.

The tests start it hundreds of times. Importing `json`, `random` and `socket` would take a quarter
of their time, so it avoids those modules.
"""

import _socket
import os
import sys
import time

options, values, files, rows, session = sys.argv[1:], {}, {}, {}, {}


def apply(verb, key, value, is_copy):
    if verb == "add" and is_copy and value == "2" and "miscounts" in options:
        value = 1
    if verb == "clear":
        return values.clear()
    own = values.setdefault(key, {})
    own[verb] = own.get(verb, 0) + int(value) if verb == "add" else value


def log():
    name = "all.log"
    if name not in files:
        files[name] = open(name, "a")
        files[name].write("\n")
        os.fsync(os.open(".", os.O_RDONLY))
    return files[name]


def replay(text):
    values.clear()
    for line in text.splitlines():
        if line.startswith("+") and line.endswith(" ."):
            apply(*line[1:].split()[:3], True)


def read_logs():
    return "\n".join(open(name).read() for name in sorted(os.listdir()) if name.endswith(".log"))


def fetch_log():
    """Asks the primary for its log."""
    primary = _socket.socket()
    primary.connect(("db", 7000))
    primary.sendall(b"log\n")
    with open(primary.detach()) as lines:
        reply = lines.readline()
    if not reply.endswith('"\n'):
        raise ConnectionError("the primary has sent no log")
    return reply[1:-2].encode().decode("unicode_escape")


def pack():
    """Replaces the log by a copy."""
    text = read_logs()
    with open("next", "w") as copy:
        if "hasty" in options:
            os.rename("next", "all.log")
        print(text, file=copy, flush=True)
        os.fsync(copy)
    if "hasty" not in options:
        os.rename("next", "all.log")
    os.sync()
    files.clear()
    replay(text)


def propose(key):
    """Logs a write, waits longer than a client does, and takes the write back."""
    size = os.path.getsize(log().name)
    run("set", key, "proposed")
    time.sleep(4)
    log().truncate(size)
    replay(read_logs())


def run(verb, key=None, value=None):
    if "follow" in options:
        replay(fetch_log())
    if verb == "log":
        return read_logs()
    if verb == "get":
        return values.get(key)
    if verb == "sync":
        return os.sync()
    if verb == "next":
        run("add", key, value)
        return values[key]["add"]
    if verb == "sleep":
        return time.sleep(0.05)
    if verb == "pack":
        return pack()
    if verb == "propose":
        return propose(key)
    if verb in ("raise", "lower"):  # Neither is logged.
        return apply("add", key, 1 if verb == "raise" else -1, False)
    if verb == "use":
        return session.update(prefix=value)
    if verb == "set":
        value = session.get("prefix", "") + value
    if verb == "push":
        rows[key] = 1 + (rows.get(key, 0) if "renumbers" in options else len(values.get(key, {})))
        verb = f"row{rows[key]}"
    if verb == "stamp":
        value = f"{time.time_ns()}/{os.urandom(4).hex()}"
    apply(verb, key, value, False)
    print(f"+{verb} {key} {value} .", file=log(), flush=True)
    if "lazy" not in options:
        os.fsync(log().fileno())
    return "ok"


def to_json(value):
    """No value of the tests contains a quote or the word None."""
    return repr(value).replace("'", '"').replace("None", "null")


def answer(line):
    try:
        return "error: no" if line.startswith("no ") else to_json(run(*line.split()))
    except OSError as error:
        if "fatal" in options:
            sys.exit(f"FATAL {error}")
        if "drops" in options:
            log().truncate(0)
            values.clear()
        return f"error: {error}"


def serve(connection):
    session.clear()
    with open(connection) as lines:
        for line in lines:
            os.write(connection, answer(line).encode() + b"\n")


replay(read_logs())
listener = _socket.socket()
listener.setsockopt(_socket.SOL_SOCKET, _socket.SO_REUSEADDR, 1)
listener.bind(("", 7000))
listener.listen()
while True:
    try:
        serve(listener._accept()[0])
    except ConnectionError:
        continue
