# Fills a database with deep trees, overflow pages and unusual schemas, and prints its rows.
import json, os, sqlite3, sys

db = sqlite3.connect("app.data", isolation_level=None)
db.row_factory = sqlite3.Row
for name, value in zip(["encoding", "page_size", "journal_mode"], reversed(sys.argv)):
    db.execute("PRAGMA %s = %s" % (name, value))
db.executescript("""
    CREATE TABLE "a b" ( -- a comment, with (punctuation
        [id] INTEGER NOT NULL, computed AS (id + 1), `value`, price DECIMAL(9, 2),
        kept AS (id * 2) STORED CHECK (CAST(id AS text) <> ','), PRIMARY KEY (ID));
    CREATE TABLE pairs (owner REFERENCES "a b", n, name, PRIMARY KEY (name, n)) WITHOUT ROWID;
    CREATE TABLE plain (id INT PRIMARY KEY);
    CREATE VIRTUAL TABLE search USING fts5(body);
    INSERT INTO search VALUES ('some words');
    INSERT INTO plain VALUES (7);
    BEGIN;
""")
for n in range(64):
    for offset, value in enumerate([(-2) ** n, "é" * n * 40, None]):
        db.execute("INSERT INTO [a b] VALUES (?, ?, ?)", [3 * n + offset - 9, value, n + 0.5])
    db.execute("INSERT INTO pairs VALUES (1, ?, ?)", [n, "x" * n * 20])
db.executescript("""
    PRAGMA wal_checkpoint(RESTART);
    DELETE FROM pairs WHERE n % 7 = 0;
    ALTER TABLE plain ADD number DEFAULT -3;
    ALTER TABLE plain ADD word DEFAULT 'it''s';
""")

for table in ["a b", "pairs", "plain", "search_content"]:
    for row in map(dict, db.execute("SELECT * FROM [%s]" % table)):
        row.pop("computed", None)
        print(table, json.dumps(row, sort_keys=True, ensure_ascii=False, separators=",:"))
sys.stdout.flush()

# With a tiny cache, uncommitted pages reach the files.
db.executescript("PRAGMA cache_size = 1; BEGIN; UPDATE [a b] SET price = 0")
os._exit(0)
