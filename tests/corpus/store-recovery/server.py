import json

from lines import BUGS, append, records, serve_serially

data = {key: value for key, value in records("log") if value or "skips-deletions" not in BUGS}
append("access.txt")


def run(verb, key, value=None):
    if verb != "get":
        if "no-sync" in BUGS:
            with open("log", "a") as file:
                file.write(f"\n{json.dumps([key, value])}\n")
        else:
            append("log", [key, value])
        data[key] = value
        with open("access.txt", "a") as file:  # Nothing ever reads this file.
            print(verb, file=file)
    return data.get(key)


serve_serially(run)
