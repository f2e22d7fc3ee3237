"""A register is the memo of a workflow's latest run. A write starts a new run."""

import encodings.idna  # The first connection would import it, in each run.
import json
import sys
from http.client import HTTPConnection, HTTPException


def perform(f, server, key, id, value=None, **_):
    connection = HTTPConnection(server, 7243, timeout=2)
    path = f"/api/v1/namespaces/default/workflows/{key}"
    if f == "read":
        connection.request("GET", path)
    else:
        connection.request("POST", path, json.dumps({
            "requestId": str(id),
            "workflowType": {"name": "test"},
            "taskQueue": {"name": "test"},
            "workflowIdConflictPolicy": "WORKFLOW_ID_CONFLICT_POLICY_TERMINATE_EXISTING",
            "memo": {"fields": {"value": value}},
        }))
    response = connection.getresponse()
    body = json.load(response)
    if response.status == 200:
        return body["workflowExecutionInfo"]["memo"]["fields"]["value"] if f == "read" else None
    if f == "read" and "workflow not found" in body["message"]:
        return None
    raise OSError(body["message"])


for line in sys.stdin:
    try:
        reply = {"outcome": "ok", "value": perform(**json.loads(line))}
    except (OSError, HTTPException) as error:
        reply = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(reply), flush=True)
