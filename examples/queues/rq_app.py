from datetime import timedelta

from redis import Redis
from rq import Queue, Retry, Worker

import common

redis = Redis("redis", socket_connect_timeout=5, socket_timeout=70, health_check_interval=10)
queue = Queue(connection=redis, default_timeout=60)


def submit(job):
    if delay := common.delay(job):
        queue.enqueue_in(timedelta(seconds=delay), common.work, job, retry=Retry(3))
    else:
        queue.enqueue(common.work, job, retry=Retry(3))


def failed():
    jobs = map(queue.fetch_job, queue.failed_job_registry.get_job_ids())
    return [job.args[0] for job in jobs if job]


def web():
    common.serve(submit, failed)


def worker():
    Worker([queue], connection=redis, default_worker_ttl=75).work(with_scheduler=True)
