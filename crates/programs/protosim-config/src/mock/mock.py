"""A mock of an HTTP API, or a reverse proxy for a real one. Its settings are in `mock.json`.

It announces each request on standard output, and the simulator answers on standard input with the
fault to inject, if any. After SIGTERM it answers with 503, like a server that is draining.
"""

import json
import signal
import socket
import socketserver
import ssl
import sys
import threading
from collections import namedtuple
from contextlib import closing
from fnmatch import fnmatchcase
from http.client import HTTPConnection, HTTPException, responses
from http.server import BaseHTTPRequestHandler

Reply = namedtuple("Reply", "status headers body")

SAFE_METHODS = ("GET", "HEAD", "OPTIONS")
HOP_BY_HOP_HEADERS = ("connection", "keep-alive", "transfer-encoding")
JSON_HEADERS = {"content-type": "application/json"}
RETRY_AFTER_SECONDS = 2
ANNOUNCED_CHARS = 2000
TLS_HANDSHAKE = b"\x16"

with open("mock.json", encoding="utf-8") as file:
    settings = json.load(file)

tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("mock.crt", "mock.key")
# Session tickets would cost two more packets for each connection.
tls.num_tickets = 0

lock = threading.Lock()
is_stopping = threading.Event()

# Each call that has acted is its idempotency key and its text. The file keeps them across restarts.
log = open("calls", "a+", buffering=1)
log.seek(0)
calls = [json.loads(line) for line in log]


def act(key, text):
    """Records a call, unless its idempotency key is known. Returns its number."""
    with lock:
        for number, (earlier, _) in enumerate(calls, start=1):
            if key is not None and key == earlier:
                return number
        calls.append([key, text])
        print(json.dumps(calls[-1]), file=log)
        return len(calls)


def error(status, message=None, headers=()):
    body = {"error": {"type": "api_error", "message": message or responses.get(status, "")}}
    return Reply(status, [*JSON_HEADERS.items(), *headers], json.dumps(body).encode())


def html_error(status):
    title = f"{status} {responses.get(status, '')}"
    page = f"<html><head><title>{title}</title></head><body><h1>{title}</h1></body></html>\n"
    return Reply(status, [("content-type", "text/html")], page.encode())


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    # With a buffer, the head and the body of a reply share a packet.
    wbufsize = -1

    def serve(self):
        self.body = self.read_body()
        if self.path == "/protosim/calls":
            listing = "".join(text + "\n" for _, text in calls)
            return self.send(Reply(200, [("content-type", "text/plain")], listing.encode()))

        self.key = self.headers.get(settings["idempotency"])
        self.text = " ".join([self.command, self.path, *self.body.decode(errors="replace").split()])
        fault, status = self.announce()
        if is_stopping.is_set():
            self.send(error(503))
        elif fault == "rate-limit":
            self.send(error(status, headers=[("Retry-After", RETRY_AFTER_SECONDS)]))
        elif fault == "error":
            self.send(error(status))
        elif fault == "html-error":
            self.send(html_error(status))
        elif fault == "error-after-acting":
            self.execute()
            self.send(error(status))
        elif fault == "truncated-body":
            self.send_half(self.execute())
        elif fault == "stalled-body":
            self.send_half(self.execute())
            self.rfile.read()  # Until the client gives up.
        else:
            self.send(self.execute())

    do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = do_OPTIONS = serve

    def announce(self):
        """Tells the simulator about the request. Returns its fault and the status for that."""
        key = f" ({settings['idempotency']}: {self.key})" if self.key else ""
        request = {
            "peer": self.client_address[0],
            "is_encrypted": isinstance(self.connection, ssl.SSLSocket),
            "text": self.text[:ANNOUNCED_CHARS] + key,
        }
        with lock:
            print(json.dumps(request), flush=True)
            return json.loads(sys.stdin.readline())

    def execute(self):
        target = f"{self.command} {self.path.partition('?')[0]}"
        for route in settings["routes"]:
            if fnmatchcase(target, route["pattern"]):
                number = act(self.key, self.text) if self.acts(route["status"]) else len(calls)
                body = route["body"].replace("{call}", str(number)).encode()
                return Reply(route["status"], {**JSON_HEADERS, **route["headers"]}.items(), body)
        if settings["upstream"]:
            reply = self.forward()
            # Only the upstream server knows what an idempotency key does there.
            if self.acts(reply.status):
                act(None, self.text[:ANNOUNCED_CHARS])
            return reply
        message = f"the mock has no route for {target}"
        self.log_message("error: %s", message)
        return error(404, message)

    def acts(self, status):
        return self.command not in SAFE_METHODS and status < 300

    def forward(self):
        try:
            with closing(HTTPConnection(settings["upstream"])) as upstream:
                upstream.putrequest(
                    self.command, self.path, skip_host=True, skip_accept_encoding=True
                )
                # A signature may cover any header, including `Host`.
                for name, value in self.headers.items():
                    upstream.putheader(name, value)
                upstream.endheaders(self.body, encode_chunked=self.is_chunked())
                response = upstream.getresponse()
                headers = response.getheaders()
                headers = [pair for pair in headers if pair[0].lower() not in HOP_BY_HOP_HEADERS]
                return Reply(response.status, headers, response.read())
        except (OSError, HTTPException) as cause:
            self.log_message("no reply from %s: %s", settings["upstream"], cause)
            return html_error(502)

    def is_chunked(self):
        return self.headers.get("Transfer-Encoding", "").lower() == "chunked"

    def read_body(self):
        if not self.is_chunked():
            return self.read_exactly(int(self.headers.get("Content-Length", 0)))
        chunks = []
        while size := int(self.read_line().split(b";")[0], 16):
            chunks.append(self.read_exactly(size))
            self.read_line()
        while self.read_line():  # The trailer.
            pass
        return b"".join(chunks)

    def read_exactly(self, size):
        data = self.rfile.read(size)
        if len(data) < size:
            raise ConnectionError("the request is incomplete")
        return data

    def read_line(self):
        line = self.rfile.readline()
        if not line.endswith(b"\n"):
            raise ConnectionError("the request is incomplete")
        return line.strip()

    def send(self, reply, size=None):
        self.send_response_only(reply.status)
        names = [name.lower() for name, _ in reply.headers]
        for name, value in reply.headers:
            self.send_header(name, value)
        if "content-length" not in names:
            self.send_header("Content-Length", len(reply.body))
        if self.close_connection:
            self.send_header("Connection", "close")
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(reply.body[:size])
        self.wfile.flush()

    def send_half(self, reply):
        # The head of a reply without a body would be a complete reply.
        if reply.body and self.command != "HEAD":
            self.send(reply, len(reply.body) // 2)
        self.close_connection = True

    def handle_expect_100(self):
        super().handle_expect_100()
        self.wfile.flush()
        return True

    def log_message(self, template, *arguments):
        print(template % arguments, file=sys.stderr, flush=True)


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128

    def finish_request(self, connection, address):
        if connection.recv(1, socket.MSG_PEEK) == TLS_HANDSHAKE:
            connection = tls.wrap_socket(connection, server_side=True)
        with connection:
            Handler(connection, address, self)

    def handle_error(self, connection, address):
        cause = sys.exc_info()[1]
        if isinstance(cause, ssl.SSLError) and "ALERT" in str(cause.reason):
            advice = "make it trust /etc/protosim/ca.crt"
            print(f"error: a client refuses TLS ({cause.reason}): {advice}", file=sys.stderr)
        elif not isinstance(cause, OSError):
            super().handle_error(connection, address)


signal.signal(signal.SIGTERM, lambda *_: is_stopping.set())
for port in settings["ports"]:
    server = Server(("", port), Handler)
    threading.Thread(target=server.serve_forever, kwargs={"poll_interval": None}).start()
while True:
    signal.pause()
