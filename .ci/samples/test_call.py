"""A test that leaves a thread blocked after a timeout, for the guide on distributed tests."""

import threading
import time


def call():
    is_answered = threading.Event()
    is_read = threading.Event()

    def answer():
        time.sleep(0.001)
        is_answered.set()
        is_read.wait()

    threading.Thread(target=answer, daemon=True).start()
    if is_answered.wait(timeout=0.02):
        is_read.set()


def test_call():
    call()
