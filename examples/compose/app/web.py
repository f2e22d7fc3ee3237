"""PUT /orders/ID accepts an order. GET /orders/ID tells whether it has been shipped."""

from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from backends import redis, sql


class Orders(BaseHTTPRequestHandler):
    def do_PUT(self):
        redis(f"RPUSH orders {self.order()}")
        self.reply("accepted")

    def do_GET(self):
        is_shipped = sql(f"select from shipments where id = {self.order()}")
        self.reply("shipped" if is_shipped else "waiting")

    def order(self):
        return int(self.path.removeprefix("/orders/"))

    def reply(self, text):
        self.send_response(200)
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text.encode())


ThreadingHTTPServer(("", 8000), Orders).serve_forever()
