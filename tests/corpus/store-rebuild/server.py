import threading
import time
from contextlib import nullcontext

from lines import BUGS, append, records, serve

data = dict(records("log"))
lock = threading.Lock()


def run(verb, key, value=None):
    if verb == "set":
        with lock:
            append("log", [key, value])
            data[key] = value
    elif verb in ("rebuild", "rebuild-all"):
        with nullcontext() if "no-lock" in BUGS else lock:
            copy = {key: data.get(key)} if verb == "rebuild" else dict(data)
            time.sleep(0.005)
            data.update(copy)
    return data.get(key)


serve(run)
