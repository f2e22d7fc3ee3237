"""Tests with a race, a dependency on their order, and a download, for the guide on flaky tests."""

import logging
import threading
import urllib.request

cart = []


class Counter:
    def __init__(self):
        self.n = 0

    def add(self):
        n = self.n
        logging.debug("adding")
        self.n = n + 1


def test_count():
    counter = Counter()
    threads = [threading.Thread(target=counter.add) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert counter.n == 2


def test_empty():
    assert not cart


def test_add():
    cart.append("book")
    assert "book" in cart


def test_download():
    urllib.request.urlopen("http://example.com/prices")
