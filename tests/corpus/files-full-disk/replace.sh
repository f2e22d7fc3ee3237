sleep 2
if echo new >tmp || [ "$BUGS" = ignores-error ]; then
  sync tmp && mv tmp f
fi
exec sleep infinity
