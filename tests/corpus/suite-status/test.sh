set -e
request() { curl -fsS -m 3 --retry 30 --retry-delay 2 --retry-all-errors "$@"; }
for name in a b c; do
  request -X PUT web:8000/$name
  sleep 2
  request web:8000/$name
done
