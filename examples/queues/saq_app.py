import asyncio
import logging
import threading
import time

from saq import Queue, Worker

import common

URL = "postgres://saq@db/postgres?connect_timeout=5&tcp_user_timeout=15000&keepalives_idle=10"


async def work(_, *, job):
    await asyncio.to_thread(common.work, job)


async def connect():
    queue = Queue.from_url(URL, min_size=2)
    await queue.connect()
    return queue


def web():
    loop = asyncio.new_event_loop()
    queue = loop.run_until_complete(connect())
    threading.Thread(target=loop.run_forever, daemon=True).start()

    def submit(job):
        due = int(time.time() + common.delay(job)) if common.delay(job) else 0
        enqueued = queue.enqueue("work", job=job, scheduled=due, timeout=30, retries=10)
        asyncio.run_coroutine_threadsafe(enqueued, loop).result()

    common.serve(submit)


def worker():
    async def run():
        await Worker(await connect(), [work], concurrency=2).start()

    logging.basicConfig(level="INFO")
    asyncio.run(run())
