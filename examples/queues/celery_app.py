from celery import Celery

import common

app = Celery(broker="redis://redis")
app.conf.update(
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    broker_connection_max_retries=None,
    broker_connection_retry_on_startup=True,
    broker_transport_options={"visibility_timeout": 30, "socket_timeout": 10},
)
work = app.task(common.work)


def web():
    common.serve(lambda job: work.apply_async([job], countdown=common.delay(job) or None))


def worker():
    app.worker_main(["worker", "--concurrency=1", "--loglevel=info"])
