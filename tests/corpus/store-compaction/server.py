import os

from lines import BUGS, append, records, serve_serially, sync_directory

data = dict(records("log"))


def run(verb, key=None, value=None):
    if verb in ("set", "delete"):
        append("log", [key, value])
        data[key] = value
    elif verb == "pack":
        # An interrupted `pack` may have left this file, with keys that are deleted by now.
        if "leftover-file" not in BUGS and os.path.exists("packed"):
            os.remove("packed")
        append("packed", *[entry for entry in data.items() if entry[1]])
        os.rename("packed", "log")
        sync_directory()
    return data.get(key)


serve_serially(run)
