import logging
import signal

import dramatiq

import common
from dramatiq_features import FEATURES, broker, work


def submit(job):
    if job % 2 == 0:
        common.pick(job, FEATURES)(job)
    else:
        work.send_with_options(args=(job,), delay=common.delay(job) * 1000 or None)


def web():
    common.serve(submit)


def worker():
    logging.basicConfig(level="INFO")
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    broker.emit_after("process_boot")
    threads = dramatiq.Worker(broker, worker_threads=2)
    threads.start()
    signal.sigwait([signal.SIGTERM])
    threads.stop()
