import time

from lines import serve


def echo(word):
    time.sleep(0.5)  # A slow query.
    return word


serve(echo)
