#!/usr/bin/env bash
# notifelect 0.0.3 (PyPI): a leader that has left the election keeps winning it.
#
# Leaving `async with Coordinator(connection)` is meant to hand over to the next candidate. It
# removes another listener than the one that it has added, so the old leader still answers each
# round with the highest number. The remaining candidate is not elected until the application closes
# that connection.
#
# Output seen:
#   both run: the second one leads: False
#   the first one has left: the second one leads: False
#   its connection is closed: the second one leads: True
set -euo pipefail
work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs PostgreSQL"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge postgresql=18.6 \
  >install.log 2>&1 || { cat install.log; exit 2; }
python3 -m pip --quiet --disable-pip-version-check install --target packages notifelect==0.0.3 \
  asyncpg==0.30.0 'pydantic==2.*' >install.log 2>&1 || { cat install.log; exit 2; }
# PostgreSQL refuses to run as root.
as=()
mkdir data
if [ "$(id -u)" = 0 ]; then
  as=(setpriv --reuid 65534 --regid 65534 --clear-groups)
  chmod 755 . && chown 65534 data
fi
"${as[@]}" env/bin/initdb --username postgres --auth trust --no-sync data >server.log
"${as[@]}" env/bin/postgres -D data -h '' -k "$work/data" >server.log 2>&1 &
server=$!
export PGHOST=$work/data PGUSER=postgres
for _ in {1..100}; do env/bin/pg_isready --quiet && break || sleep 0.1; done
cat > leave.py <<'END'
import asyncio
from datetime import timedelta

import asyncpg
from notifelect.election_manager import Coordinator
from notifelect.queries import Queries

def candidate(connection):
    half = timedelta(seconds=0.5)
    return Coordinator(connection, election_interval=half, election_timeout=half)

async def main():
    first, second = await asyncpg.connect(), await asyncpg.connect()
    await Queries(first).install()
    async with candidate(second) as outcome:  # The candidate that joins last wins.
        async def report(phase):
            await asyncio.sleep(5)  # Five elections.
            print(f"{phase}: the second one leads: {outcome.winner}")

        async with candidate(first):
            await report("both run")
        await report("the first one has left")
        await first.close()
        await report("its connection is closed")

asyncio.run(main())
END
observed=$(PYTHONPATH=packages timeout 60 python3 leave.py)
printf 'notifelect 0.0.3\nexpected: False, True, True\nobserved:\n%s\n' "$observed"
[[ "$observed" == *"False"*"has left: the second one leads: False"*"True" ]] ||
  { echo "The behaviour has changed."; exit 1; }
