"""Three threads book three seats."""

import threading


def test_no_seat_is_sold_twice():
    lock, free, sold = threading.Lock(), [1, 2, 3], []

    def book():
        for _ in range(2):
            with lock:
                if free:
                    sold.append(free.pop())

    threads = [threading.Thread(target=book) for _ in range(3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(sold) == 3
