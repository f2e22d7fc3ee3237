#!/usr/bin/env python3
"""A node for Maelstrom's workload `broadcast`. It survives partitions and kills, but not a power
loss, unless it gets the argument --sync:

    protosim maelstrom -w broadcast --bin broadcast.py --nemesis partition,kill
    protosim maelstrom -w broadcast --bin broadcast.py --nemesis power-loss
    protosim maelstrom -w broadcast --bin broadcast.py --nemesis power-loss -- --sync
"""

import json
import os
import sys
import threading
import time

lock = threading.Lock()
name = None
messages = set()
unconfirmed = {}  # for each other node: the messages that it may lack


def send(dest, **body):
    print(json.dumps({"src": name, "dest": dest, "body": body}), flush=True)


def learn(new):
    """Stores messages. The file is replaced as a whole, so that it is never torn."""
    new = set(new) - messages
    if not new:
        return
    messages.update(new)
    for lacking in unconfirmed.values():
        lacking.update(new)
    with open(f"{name}.new", "w") as file:
        json.dump(sorted(messages), file)
        file.flush()
        os.fsync(file.fileno())
    os.rename(f"{name}.new", f"{name}.json")
    if "--sync" in sys.argv:  # only this makes the new name durable
        directory = os.open(".", os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)


def handle(src, body):
    """Returns the fields of the reply, if there is one."""
    global name
    match body["type"]:
        case "init":
            name = body["node_id"]
            if os.path.exists(f"{name}.json"):
                with open(f"{name}.json") as file:
                    messages.update(json.load(file))
            # A node that was killed gets no second `topology`, so this one ignores that message.
            unconfirmed.update({other: set(messages) for other in body["node_ids"] if other != name})
        case "broadcast":
            learn([body["message"]])
        case "read":
            return {"messages": sorted(messages)}
        case "gossip":
            learn(body["messages"])
            return {"messages": body["messages"]}
        case "gossip_ok":
            unconfirmed[src].difference_update(body["messages"])
            return None
    return {}


def gossip():
    while True:
        time.sleep(0.5)
        with lock:
            for other, lacking in unconfirmed.items():
                if lacking:
                    send(other, type="gossip", messages=sorted(lacking))


threading.Thread(target=gossip, daemon=True).start()
for line in sys.stdin:
    message = json.loads(line)
    src, body = message["src"], message["body"]
    with lock:
        if (reply := handle(src, body)) is not None:
            send(src, type=body["type"] + "_ok", in_reply_to=body.get("msg_id"), **reply)
