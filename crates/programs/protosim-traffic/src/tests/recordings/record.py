"""Records the conversations of real clients with real servers, for the tests of this crate.

Usage: record.py postgres|mariadb|mysql|redis|http PORT

An SQL server needs the database `shop`, and the user `app` with the password `secret`.
The HTTP server is shop.js.
From PyPI: asyncpg, psycopg, psycopg2, pymysql, mysql-connector-python, redis.
From npm: pg, mysql2, mariadb.
"""
import asyncio
import contextlib
import datetime
import decimal
import pathlib
import select
import socket
import subprocess
import sys
import threading
import urllib.parse
import uuid

TABLE = "CREATE TEMPORARY TABLE t (id int, name varchar(9), CONSTRAINT one_id UNIQUE (id))"
MOMENT = datetime.datetime(2024, 2, 29, 1, 2, 3, 4000)
VALUES = [-7, 2**40, 1.5, decimal.Decimal("-12345.06"), None, b"\0\xff", MOMENT, MOMENT.date()]
REQUESTS = [
    ("POST", "/orders", "item=tea"),
    ("GET", "/orders?state=paid", None),
    ("PUT", "/orders/17/pay", "cents=250"),
    ("DELETE", "/orders/17", None),
]
failing = contextlib.suppress(Exception)


def transactions(connection, **options):
    cursor = connection.cursor(**options)
    cursor.execute(TABLE)
    connection.commit()
    for row in [(1, "it's"), (2, "é")]:
        cursor.execute("INSERT INTO t VALUES (%s, %s)", row)
    connection.commit()
    cursor.execute("SELECT name FROM t WHERE id = %s FOR UPDATE", [1])
    cursor.fetchall()
    with failing:
        cursor.execute("UPDATE t SET id = %s", [1])
    connection.rollback()
    cursor.execute("SELECT " + ", ".join(["%s"] * len(VALUES)), VALUES)
    cursor.fetchall()
    connection.commit()
    return cursor


def psycopg2(login):
    from psycopg2 import connect

    with contextlib.closing(connect(dbname="shop", **login)) as connection:
        cursor = transactions(connection)
        with failing:
            cursor.execute("DELETE FROM t; SELECT 1/0; SELECT 2")
        connection.commit()


def psycopg(login):
    from psycopg import connect

    with connect(dbname="shop", prepare_threshold=0, **login) as connection:
        cursor = transactions(connection)
        connection.autocommit = True
        with failing, connection.pipeline():
            cursor.executemany("INSERT INTO t VALUES (%s)", [[3], [1], [4]])
        with cursor.copy("COPY t FROM STDIN") as copy:
            copy.write_row([5, "e"])
        cursor.execute("ALTER TABLE t ADD CONSTRAINT late UNIQUE (name) INITIALLY DEFERRED")
        with failing:
            cursor.execute("UPDATE t SET name = %s", ["same"])


def asyncpg(login):
    from asyncpg import connect

    async def talk():
        connection = await connect(database="shop", **login)
        types = "int2 int8 float4 numeric text bytea timestamp date uuid jsonb text[] bool".split()
        casts = ", ".join(f"${number}::{name}" for number, name in enumerate(types, 1))
        more = [uuid.UUID(int=255), '{"a": 1}', ["a", None], True]
        await connection.fetch(f"SELECT {casts}", *VALUES, *more)
        with failing:
            await connection.fetch("SELECT * FROM missing")
        async with connection.transaction():
            async for _ in connection.cursor("SELECT generate_series(1, $1)", 3, prefetch=2):
                pass
        await connection.close()

    asyncio.run(talk())


def pymysql(login):
    from pymysql import connect
    from pymysql.constants.CLIENT import MULTI_STATEMENTS

    with connect(database="shop", client_flag=MULTI_STATEMENTS, **login) as connection:
        cursor = transactions(connection)
        connection.ping(reconnect=False)
        connection.autocommit(True)
        cursor.execute("SELECT id FROM t; DELETE FROM t")
        cursor.nextset()


def connector(login):
    from mysql.connector import connect

    with connect(database="shop", ssl_disabled=True, **login) as connection:
        transactions(connection, prepared=True)


def connector_tls(login):
    from mysql.connector import connect

    connect(**login).close()


def node(login, connect, execute, placeholders):
    script = f"""(async () => {{
        const options = {dict(login, database="shop")};
        {connect};
        await db.query({TABLE!r});
        for (const id of [1, 2, 1])
            await db.{execute}('INSERT INTO t VALUES ({placeholders})', [id, 'a']).catch(() => 0);
        await db.query('BEGIN');
        for (const id of [1, 3])
            await db.{execute}('SELECT id FROM t WHERE id IN ({placeholders})', [id, 2]);
        await db.query('DELETE FROM t');
        await db.query('COMMIT');
        await db.end();
    }})()"""
    subprocess.run(["node", "-e", script], check=True)


def node_pg(login):
    connect = "db = new (require('pg').Client)(options); await db.connect()"
    node(login, connect, "query", "$1, $2")


def node_mysql2(login):
    node(login, "db = await require('mysql2/promise').createConnection(options)", "execute", "?, ?")


def node_mariadb(login):
    node(login, "db = await require('mariadb').createConnection(options)", "execute", "?, ?")


def resp2(login, protocol=2):
    from redis import Redis

    with Redis(login["host"], login["port"], password="secret", protocol=protocol) as redis:
        redis.flushall()
        redis.hset("h", mapping={"a": "two words", "b": b"\xff\r\n"})
        redis.hgetall("h")
        with failing, redis.pipeline() as pipeline:
            pipeline.watch("n")
            pipeline.get("n")
            pipeline.multi()
            pipeline.incr("n").incr("h").execute()
        redis.eval("return {1, {}, KEYS[1]}", 1, "n", "argument")


def resp3(login):
    resp2(login, protocol=3)


def curl(login):
    arguments = []
    for method, target, body in REQUESTS:
        url = f"http://{login['host']}:{login['port']}{target}"
        arguments += ["--next", "-s", "--noproxy", "*", "-X", method, url]
        if body:
            arguments += ["-d", body]
    subprocess.run(["curl", *arguments[1:]], check=True)


def python(login):
    from http.client import HTTPConnection

    with contextlib.closing(HTTPConnection(login["host"], login["port"])) as connection:
        for method, target, body in REQUESTS:
            # An iterator is sent in chunks.
            connection.request(method, target, body and iter([body.encode()]))
            connection.getresponse().read()


def relay(listener, port, path):
    """Writes one line for each segment: `>` or `<`, and its percent-encoded bytes."""
    client, _ = listener.accept()
    server = socket.create_connection(("127.0.0.1", port))
    with client, server, open(path, "w") as file:
        while True:
            sender = select.select([client, server], [], [])[0][0]
            data = sender.recv(65536)
            if not data:
                return
            arrow, receiver = (">", server) if sender is client else ("<", client)
            print(arrow + urllib.parse.quote(data, safe=" $'()*,/:;=?"), file=file)
            receiver.sendall(data)


DRIVERS = {
    "postgres": [psycopg2, psycopg, asyncpg, node_pg],
    "mariadb": [pymysql, node_mariadb],
    "mysql": [connector_tls, connector, node_mysql2],
    "redis": [resp2, resp3],
    "http": [curl, python],
}
_, product, port = sys.argv
for driver in DRIVERS[product]:
    listener = socket.create_server(("127.0.0.1", 0))
    path = pathlib.Path(__file__).with_name(f"{product}-{driver.__name__}.txt")
    proxy = threading.Thread(target=relay, args=(listener, int(port), path), daemon=True)
    proxy.start()
    driver(dict(host="127.0.0.1", port=listener.getsockname()[1], user="app", password="secret"))
    proxy.join()
