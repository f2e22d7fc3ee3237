"""Ways to submit a job. Each promises that the job will be recorded, as retries are unlimited."""

import asyncio
import time

import dramatiq
from dramatiq import middleware
from dramatiq.brokers.redis import RedisBroker
from dramatiq.rate_limits import ConcurrentRateLimiter
from dramatiq.rate_limits.backends import RedisBackend as LimiterBackend
from dramatiq.results import Results
from dramatiq.results.backends import RedisBackend as ResultBackend

import common

# Each tenth command looks for the jobs of dead workers. By default, that takes hours.
broker = RedisBroker(
    host="redis", socket_timeout=10, heartbeat_timeout=30_000, maintenance_chance=100_000,
    middleware=[middleware.AgeLimit(), middleware.TimeLimit(interval=3000),
                middleware.ShutdownNotifications(), middleware.Callbacks(), middleware.Pipelines(),
                middleware.Retries(max_retries=None, min_backoff=500, max_backoff=5000)])
limits = LimiterBackend(client=broker.client)
broker.add_middleware(middleware.GroupCallbacks(limits))
broker.add_middleware(Results(backend=ResultBackend(client=broker.client)))
dramatiq.set_broker(broker)

work = dramatiq.actor(common.work, priority=10)
urgent = dramatiq.actor(common.work, actor_name="urgent", priority=0, notify_shutdown=True)


def is_first_attempt(job):
    return broker.client.incr(f"attempts:{job}") == 1


@dramatiq.actor(store_results=True)
def step(job):
    time.sleep(0.1)
    return job


@dramatiq.actor
def flaky(job):
    if is_first_attempt(job):
        raise RuntimeError("the first attempt fails")
    common.work(job)


@dramatiq.actor(max_retries=0)
def broken(job):
    raise RuntimeError("every attempt fails")


@dramatiq.actor(time_limit=2000)
def slow(job):
    if is_first_attempt(job):
        while True:
            time.sleep(1)
    common.record(job)


@dramatiq.actor
def exclusive(job):
    with ConcurrentRateLimiter(limits, "mutex", limit=1, ttl=20_000).acquire():
        common.work(job)


@dramatiq.actor
def report(message, _outcome):
    common.record(*message["args"])


async def work_async(job):
    await asyncio.sleep(common.duration(job))
    await asyncio.to_thread(common.record, job)


def pipeline(job):
    (step.message(job) | step.message_with_options(delay=500) | work.message()).run()


def group(job):
    steps = dramatiq.group([step.message(job), step.message(job)])
    steps.add_completion_callback(work.message(job))
    steps.run()


FEATURES = {
    "priority": urgent.send,
    "backoff": flaky.send,
    "time_limit": slow.send,
    "rate_limit": exclusive.send,
    "on_success": lambda job: step.send_with_options(args=(job,), on_success=report),
    "on_failure": lambda job: broken.send_with_options(args=(job,), on_failure=report),
    "pipeline": pipeline,
    "group": group,
}
if hasattr(middleware, "AsyncIO"):
    broker.add_middleware(middleware.AsyncIO())
    FEATURES["asyncio"] = dramatiq.actor(work_async).send
