"""A register is an object of S3. The arguments are the port, the access key and its secret.

With the further arguments `create SERVER`, it creates the bucket.
"""

import encodings.idna  # The first connection would import it, in each run.
import hmac
import json
import sys
import time
from hashlib import sha256
from http.client import HTTPConnection, HTTPException

ALGORITHM = "AWS4-HMAC-SHA256"
port, access_key, secret, *command = sys.argv[1:]


def signed_headers(server, method, path, body):
    now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), sha256(body).hexdigest()
    headers = {"host": f"{server}:{port}", "x-amz-content-sha256": digest, "x-amz-date": now}
    names, scope = ";".join(headers), f"{now[:8]}/us-east-1/s3/aws4_request"
    request = "\n".join([method, path, "", *map(":".join, headers.items()), "", names, digest])
    text = "\n".join([ALGORITHM, now, scope, sha256(request.encode()).hexdigest()])
    signature = f"AWS4{secret}".encode()
    for part in [*scope.split("/"), text]:
        signature = hmac.digest(signature, part.encode(), "sha256")
    fields = f"Credential={access_key}/{scope}, SignedHeaders={names}, Signature={signature.hex()}"
    return {**headers, "authorization": f"{ALGORITHM} {fields}"}


def call(server, method, path, body=b""):
    connection = HTTPConnection(server, int(port), timeout=2)
    connection.request(method, path, body, signed_headers(server, method, path, body))
    response = connection.getresponse()
    text = response.read().decode()
    if method == "GET" and "<Code>NoSuchKey<" in text:
        return None
    if response.status != 200:
        raise OSError(text.partition("<Message>")[2].partition("<")[0] or response.reason)
    return text


def perform(f, server, key, value="", **_):
    return call(server, "GET" if f == "read" else "PUT", f"/test/{key}", str(value).encode())


if command:
    call(command[1], "PUT", "/test")
    sys.exit()

for line in sys.stdin:
    try:
        reply = {"outcome": "ok", "value": perform(**json.loads(line))}
    except (OSError, HTTPException) as error:
        reply = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(reply), flush=True)
