"""A register is a key in the monitors' store `config-key`."""

import errno
import json
import sys

import rados

cluster = rados.Rados(conf={"rados_mon_op_timeout": "5"})
cluster.conf_parse_env()
cluster.connect()

for line in sys.stdin:
    operation = json.loads(line)
    command = {"prefix": "config-key get", "key": operation["key"]}
    if operation["f"] == "write":
        command.update(prefix="config-key set", val=str(operation["value"]))
    code, output, message = cluster.mon_command(json.dumps(command), b"")
    if code in (0, -errno.ENOENT):
        reply = {"outcome": "ok", "value": output.decode() or None}
    else:
        reply = {"outcome": "unknown", "error": f"{errno.errorcode[-code]} {message}"}
    print(json.dumps(reply), flush=True)
