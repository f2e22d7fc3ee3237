import json, os, socket, sys, time

BUGS = os.environ["BUGS"].split(",")


def perform(operation):
    for attempt in range(3):
        key = f"{operation['id']}-{attempt if 'new-key-on-retry' in BUGS else 0}"
        try:
            with socket.create_connection(("counter", 7000), 0.5) as link:
                link.sendall(f"{operation['f']} {key} {operation.get('value')}\n".encode())
                return {"outcome": "ok", "value": json.loads(link.recv(99))}
        except (OSError, ValueError):
            time.sleep(0.2)
    return {"outcome": "unknown"}


for line in sys.stdin:
    print(json.dumps(perform(json.loads(line))))
