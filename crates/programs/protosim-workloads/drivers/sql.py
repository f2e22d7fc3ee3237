"""The operations as transactions in the SQL that PostgreSQL and SQLite share."""

import time

import driver

SCHEMA = "CREATE TABLE IF NOT EXISTS kv (key text PRIMARY KEY, value text, padding text)"


class Sql(driver.Client):
    """A subclass has `run` for a statement, `begin`, `padding`, `abandon` and `has_aborted`."""

    def execute(self, statement):
        self.say(statement)
        return self.run(statement)

    def transaction(self, work):
        is_committing = False
        try:
            self.execute(self.begin())
            result = work()
            is_committing = True
            self.execute("COMMIT")
            return result
        except self.errors as error:
            self.abandon(error)
            # Only a commit can have taken effect despite an error.
            if is_committing and not self.has_aborted(error):
                raise
            raise driver.Refused(error) from error

    def command(self, statement):
        try:
            return self.execute(statement)
        except self.errors as error:
            self.abandon(error)
            raise

    def get(self, key):
        rows = self.execute(f"SELECT value FROM kv WHERE key = '{key}'").fetchall()
        return rows[0][0] if rows else None

    def insert(self, key, value, clause=""):
        row = f"'{key}', '{value}', {self.padding() if self.size else 'NULL'}"
        return self.execute(f"INSERT INTO kv VALUES ({row}){clause}").rowcount == 1

    def upsert(self, key, value, changed):
        self.insert(key, value, f" ON CONFLICT (key) DO UPDATE SET value = {changed}")

    def append(self, key, value, dice):
        """Both ways to append take different locks, so the seed picks one."""
        longer = f"kv.value || ' {value}'"
        if dice.random() < 0.7:
            self.upsert(key, value, longer)
        elif self.execute(f"UPDATE kv SET value = {longer} WHERE key = '{key}'").rowcount == 0:
            self.insert(key, value)

    def detour(self, dice):
        """Work that is taken back must leave no trace."""
        self.execute("SAVEPOINT detour")
        for _ in range(dice.randint(1, 8)):
            self.append(f"scratch-{self.seed}-{dice.randrange(4)}", 0, dice)
        self.execute("ROLLBACK TO detour")

    def register_read(self, key):
        return self.transaction(lambda: self.get(key))

    def register_write(self, key, value):
        self.transaction(lambda: self.upsert(key, value, f"'{value}'"))

    def changes_one(self, statement):
        return self.transaction(lambda: self.execute(statement).rowcount == 1)

    def register_cas(self, key, values):
        old, new = values
        matches = f"key = '{key}' AND value = '{old}'"
        return self.changes_one(f"UPDATE kv SET value = '{new}' WHERE {matches}")

    def set_read(self):
        select = "SELECT value FROM kv WHERE key LIKE 'set/%'"
        return self.transaction(lambda: [row[0] for row in self.execute(select).fetchall()])

    def set_add(self, value):
        self.transaction(lambda: self.insert(f"set/{value}", value))

    def counter_read(self):
        return self.register_read("counter") or 0

    def counter_add(self, value):
        total = f"CAST(CAST(kv.value AS bigint) + {value} AS text)"
        self.transaction(lambda: self.upsert("counter", value, total))

    def lock_acquire(self, holder):
        return self.transaction(lambda: self.insert("lock", holder, " ON CONFLICT DO NOTHING"))

    def lock_release(self, holder):
        return self.changes_one(f"DELETE FROM kv WHERE key = 'lock' AND value = '{holder}'")

    def list_append_txn(self, accesses):
        dice = self.random()
        is_slow = dice.random() < 0.4

        def perform(f, key, value):
            if f == "r":
                return [f, key, (self.get(key) or "").split()]
            if dice.random() < 0.1:
                self.detour(dice)
            self.append(key, value, dice)
            return [f, key, value]

        def work():
            results = [perform(*accesses[0])]
            # Some applications compute between statements, and meanwhile others commit.
            if is_slow:
                time.sleep(self.options.timeout / 2 ** dice.randint(2, 5))
            return results + [perform(*access) for access in accesses[1:]]

        return self.transaction(work)
