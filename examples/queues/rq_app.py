import contextlib
import threading
import time
from datetime import timedelta

from redis import RedisError
from rq import Retry, Worker
from rq.registry import clean_registries

import common
from rq_features import FEATURES, queue, queues, redis


def submit(job):
    if job % 2 == 0:
        common.pick(job, FEATURES)(job)
        return
    options = {"job_id": str(job), "retry": Retry(3) if job % 4 == 1 else None}
    if delay := common.delay(job):
        queue.enqueue_in(timedelta(seconds=delay), common.work, job, **options)
    else:
        queue.enqueue(common.work, job, **options)


def failed():
    return [job for each in queues for job in each.failed_job_registry.get_job_ids()]


def state(job):
    found = queue.fetch_job(job) or queues[0].fetch_job(job)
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
            for each in queues:
                clean_registries(each)


def web():
    threading.Thread(target=clean, daemon=True).start()
    common.serve(submit, failed, state)


def worker():
    own = Worker(queues, connection=redis, default_worker_ttl=75)
    if not hasattr(own, "maintenance_interval"):  # Before RQ 1.14, it is fixed at 10 minutes.
        Worker.should_run_maintenance_tasks = True
    own.maintenance_interval = 30
    own.work(with_scheduler=True)
