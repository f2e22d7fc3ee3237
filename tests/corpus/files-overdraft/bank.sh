balance=0
book() {
  balance=$((balance + $1))
  if [ $balance -lt 0 ]; then touch overdrawn; else rm -f overdrawn; fi
}

first=100
[ "$BUGS" = debits-first ] && first=-100
sleep 3
book $first
sleep 20
book $((-first))
exec sleep infinity
