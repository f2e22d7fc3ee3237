import threading

from lines import BUGS, append, records, serve

amounts = dict(records("log"))
lock = threading.Lock()


def run(verb, key, amount):
    with lock:
        if verb == "read":
            return sum(amounts.values())
        record = [key, int(amount)]
        if "acknowledges-early" in BUGS:
            threading.Timer(0.1, append, ["log", record]).start()
        else:
            append("log", record)
        amounts[key] = int(amount)


serve(run)
