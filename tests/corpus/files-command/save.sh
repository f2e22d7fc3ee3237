cd /data
if [ "$BUGS" = truncates ]; then
  echo new >f
else
  echo new >tmp && sync tmp && mv tmp f
fi
