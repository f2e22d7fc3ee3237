"""A key-value store that keeps its data in a log. Replace it with your own system."""

import json
import os
import socketserver
import sys
import threading

lock, values = threading.Lock(), {}
log = open("log", "a+")
log.seek(0)
for line in log:
    try:
        values.update(json.loads(line))
    except ValueError:
        pass  # A power loss has torn this line.
log.write("\n")
os.fsync(os.open(".", os.O_RDONLY))


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            request = json.loads(line)
            with lock:
                if "value" in request:
                    values[request["key"]] = request["value"]
                    log.write(json.dumps({request["key"]: request["value"]}) + "\n")
                    log.flush()
                # The bug: the answer may not be durable. The fix is the next line.
                # os.fsync(log.fileno())
                answer = values.get(request["key"])
            self.wfile.write(json.dumps(answer).encode() + b"\n")


socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer.daemon_threads = True
socketserver.ThreadingTCPServer(("", int(sys.argv[1])), Handler).serve_forever()
