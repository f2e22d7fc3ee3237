import json, socket, sys

for line in sys.stdin:
    try:
        with socket.create_connection(("store", 7000), 0.5) as peer:
            peer.send(line.encode())
            print(json.dumps({"outcome": "ok", "value": json.loads(peer.recv(99))}))
    except (OSError, ValueError):
        print('{"outcome": "unknown"}')
