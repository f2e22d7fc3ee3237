#!/usr/bin/env bash
# SAQ 0.26.4 with psycopg 3.3.11 (PyPI) and PostgreSQL 18.6 (conda-forge): in a database that was
# created under the C locale, the jobs of dead workers are never retried.
#
# `initdb` then chooses the encoding SQL_ASCII, for which psycopg returns text as bytes. SAQ still
# queues and runs jobs. But its sweeper compares the status `b'active'` with `'active'`, and so takes
# no job for stuck. Nothing is logged. Here, a job is taken and then abandoned beyond its timeout.
#
# Output seen:
#   UTF8: queued, SQL_ASCII: active
set -euo pipefail
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs PostgreSQL"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge postgresql=18.6 \
  >install.log 2>&1 || { cat install.log; exit 2; }
python3 -m pip --quiet --disable-pip-version-check install --target packages saq==0.26.4 \
  'psycopg[binary]==3.3.11' psycopg-pool==3.3.4 >install.log 2>&1 || { cat install.log; exit 2; }
# PostgreSQL refuses to run as root.
as=()
mkdir data
if [ "$(id -u)" = 0 ]; then
  as=(setpriv --reuid 65534 --regid 65534 --clear-groups)
  chmod 755 . && chown 65534 data
fi
LC_ALL=C "${as[@]}" env/bin/initdb --username postgres --auth trust --no-sync data >server.log
"${as[@]}" env/bin/postgres -D data -h '' -k "$work/data" >server.log 2>&1 &
server=$!
export PGHOST=$work/data PGUSER=postgres
for _ in {1..100}; do env/bin/pg_isready --quiet && break || sleep 0.1; done
env/bin/createdb --encoding UTF8 --template template0 unicode
cat > sweep.py <<'END'
import asyncio
from saq import Queue

async def abandon(database):
    queue = Queue.from_url(f"postgres:///{database}")
    await queue.connect()
    await queue.enqueue("charge", timeout=1, retries=3)
    assert await queue.dequeue(timeout=5)
    await asyncio.sleep(2)
    await queue.sweep(abort=0.1)
    async with queue.pool.connection() as connection:
        query = "SELECT getdatabaseencoding() || ': ' || status FROM saq_jobs"
        [row] = await (await connection.execute(query)).fetchone()
    await queue.disconnect()
    return row.decode() if isinstance(row, bytes) else row

print(*(asyncio.run(abandon(it)) for it in ("unicode", "postgres")), sep=", ")
END
observed=$(PYTHONPATH=packages timeout 60 python3 sweep.py)
printf 'SAQ 0.26.4\nexpected: UTF8: queued, SQL_ASCII: queued\nobserved: %s\n' "$observed"
[ "$observed" = "UTF8: queued, SQL_ASCII: active" ] || { echo "The behaviour has changed."; exit 1; }
