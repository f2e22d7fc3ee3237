import logging
from datetime import datetime, timedelta, timezone

from apscheduler.jobstores.redis import RedisJobStore
from apscheduler.schedulers.background import BackgroundScheduler

import common


def web():
    logging.basicConfig(level="INFO")
    store = RedisJobStore(host="redis", socket_timeout=10)
    scheduler = BackgroundScheduler(jobstores={"default": store}, timezone=timezone.utc)
    scheduler.start()

    def submit(job):
        due = datetime.now(timezone.utc) + timedelta(seconds=common.delay(job))
        scheduler.add_job(common.work, "date", [job], run_date=due, misfire_grace_time=None)

    common.serve(submit)
