from lines import BUGS, append, records, serve_serially

data = {(field, key): 1 for field, key in records("log")}


def run(verb, field, key):
    if verb == "set":
        if f"{field}-not-logged" not in BUGS:
            append("log", [field, key])
        data[field, key] = 1
    return data.get((field, key))


serve_serially(run)
