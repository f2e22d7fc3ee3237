import contextlib
import threading
import time
from datetime import timedelta

from redis import Redis, RedisError
from rq import Queue, Retry, Worker
from rq.registry import clean_registries

import common

redis = Redis("redis", socket_connect_timeout=5, socket_timeout=70, health_check_interval=10)
queue = Queue(connection=redis, default_timeout=60)


def submit(job):
    options = {"job_id": str(job), "retry": Retry(3) if job % 2 else None}
    if delay := common.delay(job):
        queue.enqueue_in(timedelta(seconds=delay), common.work, job, **options)
    else:
        queue.enqueue(common.work, job, **options)


def failed():
    return queue.failed_job_registry.get_job_ids()


def state(job):
    found = queue.fetch_job(job)
    if not found:
        return []
    if not hasattr(found, "results"):  # Before RQ 1.12.
        return [found.get_status(), found.exc_info or ""]
    # `exc_info` has only the latest result, so a success would hide an earlier failure.
    errors = [result.exc_string for result in found.results() if result.exc_string]
    return [found.get_status(), *errors]


def clean():
    """Looks for the jobs of dead workers. By default, that can take 20 minutes."""
    while True:
        time.sleep(30)
        with contextlib.suppress(RedisError):
            clean_registries(queue)


def web():
    threading.Thread(target=clean, daemon=True).start()
    common.serve(submit, failed, state)


def worker():
    own = Worker([queue], connection=redis, default_worker_ttl=75)
    own.maintenance_interval = 30
    own.work(with_scheduler=True)
