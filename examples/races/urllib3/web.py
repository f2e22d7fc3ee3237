"""Answers each request on three ports."""

import asyncio


class Http(asyncio.Protocol):
    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        self.transport.write(b"HTTP/1.1 204 No Content\r\n\r\n")


loop = asyncio.new_event_loop()
for port in range(8000, 8003):
    loop.run_until_complete(loop.create_server(Http, "0.0.0.0", port))
loop.run_forever()
