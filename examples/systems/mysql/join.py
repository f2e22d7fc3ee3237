"""Keeps the local server in the group. The argument names all servers.

MySQL leaves it to an operator to start a group, and to restart one that has lost its majority.
"""

import contextlib
import socket
import sys
import time

import pymysql

MEMBERS = "performance_schema.replication_group_members"
STATE = f"""SELECT COALESCE(MAX(member_state), 'OFFLINE') FROM {MEMBERS}
    WHERE member_id = @@server_uuid"""
IS_BLOCKED = f"SELECT 2 * SUM(member_state = 'UNREACHABLE') >= COUNT(*) FROM {MEMBERS}"
TRANSACTIONS = """SELECT CONCAT_WS(',', @@gtid_executed, MAX(received_transaction_set))
    FROM performance_schema.replication_connection_status
    WHERE channel_name = 'group_replication_applier'"""
local, servers, connections = socket.gethostname(), sys.argv[1].split(","), {}


def query(server, statement, *arguments):
    if server not in connections:
        connections[server] = pymysql.connect(host=server, user="test", autocommit=True,
                                              read_timeout=None if server == local else 5)
    cursor = connections[server].cursor()
    cursor.execute(statement, arguments)
    return (cursor.fetchone() or [None])[0]


def most_advanced():
    sets = {server: query(server, TRANSACTIONS) for server in servers}
    union = ",".join(sets.values())
    complete = (it for it in servers if query(local, "SELECT GTID_SUBSET(%s, %s)", union, sets[it]))
    return next(complete, None)


def start(bootstrap):
    query(local, "SET GLOBAL group_replication_bootstrap_group = %s", bootstrap)
    query(local, "START GROUP_REPLICATION USER = 'test'")
    query(local, "SET GLOBAL group_replication_bootstrap_group = OFF")


def repair():
    state = query(local, STATE)
    if state == "ERROR" or query(local, IS_BLOCKED):
        query(local, "STOP GROUP_REPLICATION")
    elif state == "OFFLINE":
        states = {query(server, STATE) for server in servers}
        if "ONLINE" in states:
            # MySQL does not sync its relay logs, so they may be torn. The group has their contents.
            with contextlib.suppress(pymysql.Error):  # A new server has no such channel.
                query(local, "RESET REPLICA FOR CHANNEL 'group_replication_applier'")
            start(bootstrap=False)
        elif states == {"OFFLINE"} and most_advanced() == local:
            start(bootstrap=True)


while True:
    try:
        repair()
    except pymysql.Error as error:
        print(error)
        connections.clear()
    time.sleep(2)
