import logging
import signal

import dramatiq
from dramatiq.brokers.redis import RedisBroker

import common

# Each tenth command looks for the jobs of dead workers. By default, that takes hours.
broker = RedisBroker(host="redis", socket_timeout=10, heartbeat_timeout=30_000,
                     maintenance_chance=100_000, middleware=[dramatiq.middleware.Retries()])
work = dramatiq.actor(common.work, broker=broker)


def web():
    common.serve(lambda job: work.send_with_options(args=(job,), delay=common.delay(job) * 1000 or None))


def worker():
    logging.basicConfig(level="INFO")
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    threads = dramatiq.Worker(broker, worker_threads=2)
    threads.start()
    signal.sigwait([signal.SIGTERM])
    threads.stop()
