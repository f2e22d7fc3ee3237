"""Small clusters, each with one bug that `FIXED=1` repairs."""

import asyncio
import os
import unittest

FIXED = os.environ.get("FIXED") == "1"


class Cluster(unittest.IsolatedAsyncioTestCase):
    """A store and its clients, which share one event loop."""

    async def asyncSetUp(self):
        self.log = []
        self.server = await asyncio.start_server(self.serve, "127.0.0.1", 0)
        self.addCleanup(self.server.close)

    async def serve(self, reader, writer):
        try:
            while entry := (await reader.readline()).strip():
                if not (FIXED and entry in self.log):
                    self.log.append(entry)
                writer.write(b"ok\n")
        except ConnectionError:
            pass

    async def connect(self):
        return await asyncio.open_connection(*self.server.sockets[0].getsockname())

    async def test_order(self):
        (first_replies, first), (second_replies, second) = await self.connect(), await self.connect()
        await asyncio.sleep(0.001)
        first.write(b"create\n")
        if FIXED:
            await first_replies.readline()
        await asyncio.sleep(0)
        second.write(b"insert\n")
        await second_replies.readline()
        self.assertEqual(self.log, [b"create", b"insert"])

    async def test_retry(self):
        replies, requests = await self.connect()
        for entry in [b"a", b"b", b"c"]:
            while True:
                try:
                    requests.write(entry + b"\n")
                    if await replies.readline():
                        break
                except ConnectionError:
                    pass
                try:
                    replies, requests = await self.connect()
                except ConnectionError:
                    await asyncio.sleep(0.1)
        self.assertEqual(self.log, [b"a", b"b", b"c"])
