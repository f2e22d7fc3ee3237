"""Copies a database that is in use. Its arguments are the method, two files, and pragmas."""

import sqlite3
import sys

method, source, target, *pragmas = sys.argv[1:]
source = sqlite3.connect(source)
database = source if method == "vacuum" else sqlite3.connect(target)
for pragma in pragmas:
    database.execute(f"PRAGMA {pragma}")
if method == "vacuum":
    source.execute("VACUUM INTO ?", [target])
else:
    source.backup(database)
