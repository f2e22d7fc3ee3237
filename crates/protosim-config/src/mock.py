"""A mock of an HTTP API. Its arguments are its port, its reply and a header for idempotency.

It acts on each request other than GET and HEAD, and `GET /protosim/calls` lists those. After
SIGTERM it answers with 503.
"""

import json
import signal
import socketserver
import sys
import threading

port, reply, idempotency = sys.argv[1:]
lock = threading.Lock()
is_stopping = threading.Event()

# Each call is its idempotency key and its text. The file keeps them across restarts.
log = open("calls", "a+", buffering=1)
log.seek(0)
calls = [json.loads(line) for line in log]


def answer(method, path, headers, body):
    if path == "/protosim/calls":
        return "200 OK", "".join(text + "\n" for _, text in calls)
    if is_stopping.is_set():
        return "503 Service Unavailable", ""
    key = headers.get(idempotency.lower())
    with lock:
        is_repeated = key is not None and any(key == earlier for earlier, _ in calls)
        if method not in ("GET", "HEAD") and not is_repeated:
            calls.append([key, " ".join([method, path, *body.decode(errors="replace").split()])])
            print(json.dumps(calls[-1]), file=log)
    return "200 OK", reply


class Handler(socketserver.StreamRequestHandler):
    def read_line(self):
        line = self.rfile.readline().decode("latin-1")
        if not line.endswith("\n"):
            raise ConnectionError("the request is incomplete")
        return line.strip()

    def read_chunks(self):
        while size := int(self.read_line().split(";")[0], 16):
            yield self.rfile.read(size + 2)[:size]
        self.read_line()

    def handle(self):
        while len(words := self.read_line().split()) == 3:
            headers = {}
            while line := self.read_line():
                name, _, value = line.partition(":")
                headers[name.lower()] = value.strip()
            if headers.get("expect") == "100-continue":
                self.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\n")
            size = int(headers.get("content-length", 0))
            is_chunked = headers.get("transfer-encoding") == "chunked"
            body = b"".join(self.read_chunks()) if is_chunked else self.rfile.read(size)
            if len(body) < size:
                return
            status, text = answer(*words[:2], headers, body)
            data = text.encode()
            head = f"HTTP/1.1 {status}\r\nContent-Length: {len(data)}\r\n"
            head += "Content-Type: application/json\r\n\r\n"
            self.wfile.write(head.encode() + (b"" if words[0] == "HEAD" else data))
            if words[2] == "HTTP/1.0" or headers.get("connection") == "close":
                return


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128

    def handle_error(self, request, client_address):
        if not isinstance(sys.exc_info()[1], OSError):
            super().handle_error(request, client_address)


signal.signal(signal.SIGTERM, lambda *_: is_stopping.set())
Server(("", int(port)), Handler).serve_forever(poll_interval=None)
