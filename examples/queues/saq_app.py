import asyncio
import logging
import time

from saq import Queue, Worker

import common

URL = "redis://redis?socket_timeout=15"


async def work(_, *, job):
    await asyncio.to_thread(common.work, job)


async def submit(job):
    queue, delay = Queue.from_url(URL), common.delay(job)
    due = int(time.time() + delay) if delay else 0
    await queue.enqueue("work", job=job, scheduled=due, timeout=30, retries=10)
    await queue.disconnect()


async def run():
    await Worker(Queue.from_url(URL), [work], concurrency=2, dequeue_timeout=5).start()


def web():
    common.serve(lambda job: asyncio.run(submit(job)))


def worker():
    logging.basicConfig(level="INFO")
    asyncio.run(run())
