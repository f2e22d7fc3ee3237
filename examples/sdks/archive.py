"""Stores a receipt for each order in S3, and lists the stored ones."""

import sys
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

s3 = boto3.client("s3", config=Config(read_timeout=5))
s3.create_bucket(Bucket="receipts")


def store(order):
    while True:
        # The mistake: an upload that has failed may have been stored all the same.
        key = order if sys.argv[1] == "yes" else str(uuid.uuid4())
        try:
            return s3.put_object(Bucket="receipts", Key=key, Body=f"{order}\n")
        except (BotoCoreError, ClientError):
            time.sleep(1)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        store(self.path[1:])
        self.wfile.write(b"HTTP/1.0 201 Created\r\n\r\n")

    def do_GET(self):
        entries = s3.list_objects_v2(Bucket="receipts").get("Contents", [])
        objects = (s3.get_object(Bucket="receipts", Key=entry["Key"]) for entry in entries)
        receipts = b"".join(item["Body"].read() for item in objects)
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + receipts)


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
