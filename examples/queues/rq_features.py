"""Ways to submit a job. Each promises that the job will be recorded, or listed as failed."""

import os
import time

import rq
from redis import Redis
from rq import Queue, Retry
from rq.job import Dependency

from common import record, work

try:
    from rq.group import Group
except ImportError:  # Before RQ 2.
    Group = None

redis = Redis("redis", socket_connect_timeout=5, socket_timeout=70, health_check_interval=10)
queues = [Queue(name, connection=redis, default_timeout=60)
          for name in os.environ["QUEUES"].split(",")]
queue = queues[-1]


def step():
    time.sleep(0.1)


def broken():
    raise RuntimeError("this attempt fails")


def second_time(job, first_time, *args):
    if redis.incr(f"attempts:{job}") == 1:
        first_time(*args)
    else:
        work(job)


def report(finished, *_):
    record(finished.id)


def forbidden():
    print("BUG: a job ran although it or its dependency was canceled", flush=True)


def add(job, *call, **options):
    return queue.enqueue(*call, job_id=str(job), **options)


def urgent(job):
    queues[0].enqueue(work, job, job_id=str(job), at_front=True, result_ttl=0)


def batch(job):
    jobs = [Queue.prepare_data(step, result_ttl=1), Queue.prepare_data(work, [job], job_id=str(job))]
    if Group:
        Group.create(connection=redis).enqueue_many(queue, jobs)
    else:
        queue.enqueue_many(jobs)


def transaction(job):
    with redis.pipeline() as pipeline:
        add(job, work, job, pipeline=pipeline, result_ttl=-1)
        pipeline.execute()


def backoff(job):
    add(job, second_time, job, broken, retry=Retry(3, interval=[1, 2]))


def early_exit(job):
    add(job, second_time, job, os._exit, 1, retry=Retry(3))


def time_limit(job):
    add(job, second_time, job, time.sleep, 60, job_timeout=10, retry=Retry(3))


def callback(job):
    add(job, step, on_success=report, retry=Retry(3))


def dependencies(job):
    # The steps carry the job's ID, so that it counts as failed if one of them fails.
    steps = [add(f"{job}-{name}", step, retry=Retry(3)) for name in "ab"]
    add(job, work, job, depends_on=steps)


def failed_dependency(job):
    # RQ ignores `allow_failure` for a dependency that has already failed, so it is enqueued last.
    first = queue.create_job(broken)
    first.save()
    add(job, work, job, depends_on=Dependency([first], allow_failure=True))
    queue.enqueue_job(first)


def cancellation(job):
    # The first job is enqueued last, so that the cancellation cannot come too late.
    first = queue.create_job(work, [job], job_id=str(job))
    first.save()
    canceled = queue.enqueue(forbidden, depends_on=first)
    queue.enqueue(forbidden, depends_on=[first, canceled])
    canceled.cancel()
    queue.enqueue_job(first)


def repeat(job):
    add(job, second_time, job, step, repeat=rq.Repeat(times=1, interval=job % 3))


FEATURES = {feature.__name__: feature for feature in [
    urgent, batch, transaction, backoff, early_exit, time_limit, callback, dependencies,
    failed_dependency, cancellation]}
if hasattr(rq, "Repeat"):
    FEATURES["repeat"] = repeat
