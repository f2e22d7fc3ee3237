#!/usr/bin/env bash
# @seald-io/nedb 4.1.2: the first insert after a full disk is acknowledged, and silently lost.
#
# The insert that meets the full disk fails, but leaves half a line in the file. The next one is
# appended to that line. Loading skips the line, because less than 10% of the file is corrupt, and
# then rewrites the file without it. No crash is involved. A limit on the file size stands in for the
# full disk, and needs no privileges.
#
# Output seen:
#   failed: 30 (EFBIG); acknowledged but missing: 31; still in the file: false
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
for tool in node npm prlimit; do command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }; done
npm install --prefix . @seald-io/nedb@4.1.2 >install.log 2>&1 || { cat install.log; exit 2; }

cat >store.js <<'END'
const Datastore = require('@seald-io/nedb'), fs = require('fs');
const { execFileSync } = require('child_process');
const limit = size => execFileSync('prlimit', [`--pid=${process.pid}`, `--fsize=${size}:`]);
const open = async () => {
  const db = new Datastore({ filename: 'db' });
  await db.loadDatabaseAsync();
  return db;
};
process.on('SIGXFSZ', () => {});
(async () => {
  const db = await open(), acknowledged = [], failed = [];
  for (let n = 0; n < 40; n++) {
    if (n == 30) limit(fs.statSync('db').size + 10);
    await db.insertAsync({ n, text: `value-${n}` })
      .then(() => acknowledged.push(n), error => failed.push(`${n} (${error.code})`));
    if (n == 30) limit('unlimited');
  }
  const found = (await (await open()).findAsync({})).map(doc => doc.n);
  const missing = acknowledged.filter(n => !found.includes(n));
  const kept = fs.readFileSync('db', 'utf8').includes('value-31');
  console.log(`failed: ${failed}; acknowledged but missing: ${missing}; still in the file: ${kept}`);
})();
END
observed=$(node store.js) || true

echo "@seald-io/nedb 4.1.2"
echo "expected: one insert fails, and all others survive"
echo "observed: $observed"
[[ $observed = "failed: 30 (EFBIG); acknowledged but missing: 31; still in the file: false" ]] ||
  { echo "The behaviour has changed."; exit 1; }
