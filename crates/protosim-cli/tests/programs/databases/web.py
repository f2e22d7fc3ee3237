# Runs a shell script for each POST request.
import http.server, subprocess, sys


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.send_response(500 if subprocess.call(["sh", sys.argv[1]]) else 204)
        self.end_headers()


http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
