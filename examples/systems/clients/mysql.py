"""A register is a row in MySQL or MariaDB. mysql.sql creates the table and the user.

The optional argument is a query that has a row only while the server may answer reads.
"""

import encodings.idna  # The first connection would import it, in each run.
import json
import sys

import pymysql

connections = {}


def require_membership(cursor):
    if sys.argv[1:] and not cursor.execute(sys.argv[1]):
        raise OSError("the server is not a member of the cluster")


def perform(f, server, key, value=None, **_):
    if server not in connections:
        connections[server] = pymysql.connect(
            host=server, user="test", autocommit=True, connect_timeout=1, read_timeout=2)
    cursor = connections[server].cursor()
    if f == "read":
        require_membership(cursor)
        cursor.execute("SELECT v FROM test.kv WHERE k = %s", [key])
        row = cursor.fetchone()
        require_membership(cursor)
        return row and row[0]
    cursor.execute("REPLACE INTO test.kv VALUES (%s, %s)", [key, value])
    return None


for line in sys.stdin:
    operation = json.loads(line)
    try:
        reply = {"outcome": "ok", "value": perform(**operation)}
    except (pymysql.Error, OSError) as error:
        connections.pop(operation["server"], None)
        reply = {"outcome": "unknown", "error": str(error)}
    print(json.dumps(reply), flush=True)
