"""Two routes with background tasks: a backup, of which only one may run, and a counter."""

import asyncio
import os
import sqlite3
import tempfile
import unittest

import fastapi.testclient

app = fastapi.FastAPI()
DATABASE = os.path.join(tempfile.mkdtemp(), "backups.db")


def execute(sql):
    return sqlite3.connect(DATABASE, isolation_level=None).execute(sql).fetchall()


async def back_up():
    await asyncio.sleep(5)
    execute("UPDATE backups SET is_running = 0")


@app.post("/backups")
def begin(tasks: fastapi.BackgroundTasks):
    if execute("SELECT * FROM backups WHERE is_running"):
        raise fastapi.HTTPException(409)
    execute("INSERT INTO backups VALUES (1)")
    tasks.add_task(back_up)


async def count():
    await asyncio.sleep(0.2)
    [(total,)] = await asyncio.to_thread(execute, "SELECT total FROM counts")
    await asyncio.to_thread(execute, f"UPDATE counts SET total = {total + 1}")


@app.post("/counts")
def count_later(tasks: fastapi.BackgroundTasks):
    tasks.add_task(count)


class Backups(unittest.TestCase):
    def test_backup(self):
        execute("CREATE TABLE backups (is_running)")
        self.assertEqual(fastapi.testclient.TestClient(app).post("/backups").status_code, 200)

    def test_count(self):
        execute("CREATE TABLE counts AS SELECT 0 AS total")
        self.assertEqual(fastapi.testclient.TestClient(app).post("/counts").status_code, 200)
