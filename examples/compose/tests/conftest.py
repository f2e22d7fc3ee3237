import time
from http.client import HTTPConnection, HTTPException

import pytest


@pytest.fixture
def shop():
    """Repeats a request for about a minute, until it has the expected answer."""
    def call(method, path, expected):
        for pause in (0, 0.5, 1, 2, 4, 8, 16, 32):
            time.sleep(pause)
            try:
                connection = HTTPConnection("localhost", 8080, timeout=10)
                connection.request(method, path)
                answer = connection.getresponse().read().decode()
            except (OSError, HTTPException) as error:
                answer = repr(error)
            if answer == expected:
                return
        pytest.fail(f"{method} {path}: expected {expected}, found {answer}", pytrace=False)

    return call
