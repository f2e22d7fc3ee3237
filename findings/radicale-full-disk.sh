#!/usr/bin/env bash
# Radicale 3.9.4: on a full disk, it answers that a stored event does not exist.
#
# A read of an event writes its cache entry, if that is missing. When this write fails, the event
# counts as broken and is skipped. So the client gets 404, which means "deleted" to a calendar that
# synchronizes, and no server error that it would retry. The script removes the cache, as a restore
# from a backup of only the calendars does.
#
# Output seen:
#   observed: with a full disk 404, and with free space again 200
set -euo pipefail
for tool in curl ip python3; do
  command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }
done
unshare -rmn true || { echo "needs user namespaces"; exit 2; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m pip install --target packages radicale==3.9.4 vobject==0.9.15 >install.log 2>&1 ||
  { cat install.log; exit 2; }
printf '%s\r\n' BEGIN:VCALENDAR VERSION:2.0 PRODID:test BEGIN:VEVENT UID:lunch \
  DTSTAMP:20270101T000000Z DTSTART:20270105T120000Z SUMMARY:Lunch END:VEVENT END:VCALENDAR >event

unshare -rmn bash -euo pipefail <<'END'
trap 'kill $(jobs -p); wait' EXIT
ip link set lo up
mkdir disk
mount -t tmpfs -o size=256k tmpfs disk
PYTHONPATH=packages python3 -m radicale --config "" --hosts 127.0.0.1:5232 --auth-type none \
  --storage-filesystem-folder "$PWD/disk" >server.log 2>&1 &

# status METHOD PATH OPTIONS...
status() {
  curl --silent --noproxy '*' --user ann: --output /dev/null --write-out '%{http_code}' \
    --request "$1" "http://127.0.0.1:5232/ann/calendar/$2" "${@:3}"
}
[ "$(status MKCALENDAR "" --retry 30 --retry-delay 1 --retry-connrefused)" = 201 ]
[ "$(status PUT lunch.ics --header 'Content-Type: text/calendar' --data-binary @event)" = 201 ]

rm -r disk/collection-root/ann/calendar/.Radicale.cache
cat /dev/zero >disk/filler 2>/dev/null || true
full=$(status GET lunch.ics)
rm disk/filler
free=$(status GET lunch.ics)

echo "Radicale 3.9.4"
echo "expected: with a full disk 200, or a status from 500"
echo "observed: with a full disk $full, and with free space again $free"
[[ $full = 404 && $free = 200 ]] || { echo "The behaviour has changed."; exit 1; }
END
