from lines import BUGS, append, records, serve_serially

data = dict(records("log"))
last = dict(records("tickets"))


def run(verb, key, value=None):
    if verb == "set":
        append("log", [key, value])
        data[key] = value
    elif verb == "ticket":
        # Tickets may skip numbers at a start, so no dump can have them.
        last[key] = last.get(key, 0) + 1
        if "repeated-ticket" not in BUGS:
            append("tickets", [key, last[key]])
        return last[key]
    return data.get(key)


serve_serially(run)
