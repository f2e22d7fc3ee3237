# Charges the order $1. It retries after an error status, and gives up if no reply comes.
header="Idempotency-Key: $1"
[ "$BUGS" = no-idempotency-key ] && header=
for attempt in 1 2 3; do
  status=$(curl -s -m 2 -o /dev/null -w '%{http_code}' -H "$header" -d "order=$1" \
    api.payments.example/charges) || exit 1
  [ "$status" -lt 300 ] && exit 0
done
exit 1
