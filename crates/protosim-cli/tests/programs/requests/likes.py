"""Counts likes in SQLite, or else in memory. The arguments select its variants."""

import socket
import sqlite3
import sys
import threading
import time

variants = sys.argv[1:]


def connect():
    return sqlite3.connect("likes.db", isolation_level=None)


def like():
    db = connect()
    if "counted" in variants and not db.execute("SELECT * FROM daily_stats").fetchall():
        db.execute("INSERT INTO daily_stats VALUES ('today')")
    if "locked" in variants:
        db.execute("BEGIN IMMEDIATE")
    [(count,)] = db.execute("SELECT likes FROM posts").fetchall()
    if "single" in variants and count > 0:
        return False
    # Only a variant can tell that this number is noise.
    noise = time.monotonic_ns() % 999_983
    db.execute("UPDATE posts SET likes = ?, noise = ?", [count + 1, noise])
    if "receipts" in variants:
        db.execute("INSERT INTO receipts VALUES ('like')")
    db.commit()
    db.close()
    return True


def like_in_memory():
    global likes
    count = likes
    time.sleep(0.01)
    likes = count + 1
    return True


def serve(client):
    with client:
        if client.recv(999).startswith(b"POST /like"):
            if not (like_in_memory() if "memory" in variants else like()):
                status = b"200 OK" if "graphql" in variants else b"409 Conflict"
                return client.sendall(b'HTTP/1.0 %s\r\n\r\n{"errors": ["taken"]}\n' % status)
        client.sendall(b'HTTP/1.0 200 OK\r\n\r\n{"likes": %d}\n' % likes)


likes = 0
if "memory" not in variants:
    connect().executescript(f"""
        PRAGMA journal_mode = {"wal" if "wal" in variants else "delete"};
        CREATE TABLE IF NOT EXISTS posts (id INTEGER PRIMARY KEY, likes, noise);
        CREATE TABLE IF NOT EXISTS receipts (purpose);
        CREATE TABLE IF NOT EXISTS daily_stats (day);
        INSERT OR IGNORE INTO posts VALUES (1, 0, 0)""")
listener = socket.create_server(("", 8000))
while True:
    thread = threading.Thread(target=serve, args=[listener.accept()[0]])
    thread.start()
    if "serial" in variants:
        thread.join()
