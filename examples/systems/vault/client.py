"""A register is a secret in Vault's key-value engine. The argument `mount` enables that engine."""

import json
import sys

from vault import ERRORS, call, fetch_keys, retry

token = retry(fetch_keys)["root_token"]


def perform(f, server, key, value=None, **_):
    if f == "read":
        return call(server, f"kv/{key}", token=token).get("data", {}).get("value")
    call(server, f"kv/{key}", {"value": value}, token)
    return None


if sys.argv[1:] == ["mount"]:
    retry(call, "vault-0", "sys/mounts/kv", {"type": "kv"}, token)
    sys.exit()

for line in sys.stdin:
    try:
        reply = {"outcome": "ok", "value": perform(**json.loads(line))}
    except ERRORS as error:
        reply = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(reply), flush=True)
