#!/usr/bin/env python3
"""For each order: writes a greeting, stores it as a receipt, and charges the customer."""

import os
import queue
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import boto3
import botocore.config
import openai
import stripe

completions = openai.OpenAI(timeout=10).chat.completions
s3 = boto3.client("s3", config=botocore.config.Config(connect_timeout=10, read_timeout=10))
payments = stripe.StripeClient(
    os.environ["STRIPE_API_KEY"], http_client=stripe.RequestsClient(timeout=10)
).v1.payment_intents
orders = queue.Queue()


def fulfill(order):
    prompt = {"role": "user", "content": f"Thank the customer for order {order}."}
    greeting = completions.create(model="gpt-4o", messages=[prompt]).choices[0].message.content
    s3.put_object(Bucket="receipts", Key=order, Body=greeting)
    # The mistake: the SDK's own idempotency key covers only its own retries, and not ours.
    options = {"idempotency_key": order} if os.environ["IDEMPOTENT"] == "yes" else {}
    payments.create({"amount": 500, "currency": "usd", "description": order}, options)


def work():
    while True:
        order = orders.get()
        try:
            fulfill(order)
        except Exception as error:
            print(f"will retry {order}: {type(error).__name__}")
            time.sleep(5)
            orders.put(order)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        orders.put(self.path[1:])
        self.wfile.write(b"HTTP/1.0 202 Accepted\r\n\r\n")


threading.Thread(target=work, daemon=True).start()
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
