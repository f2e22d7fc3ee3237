"""Charges the customer for each order."""

import time
from http.client import HTTPException
from urllib.request import Request, urlopen


def post(url, text, headers=None):
    with urlopen(Request(url, text.encode(), headers or {}), timeout=10) as response:
        return response.read().decode()


while True:
    try:
        if order := post("http://web:8000/take", ""):
            # The bug: an order comes back if `/paid` is not reached, and is then charged again.
            headers = {}
            # headers["Idempotency-Key"] = order
            post("http://api.payments.example/charges", f"order={order}", headers)
            time.sleep(0.5)  # Sends a receipt.
            post("http://web:8000/paid", order)
            print("paid", order)
    except (OSError, HTTPException) as error:
        print("retrying after", repr(error))
        time.sleep(2)
