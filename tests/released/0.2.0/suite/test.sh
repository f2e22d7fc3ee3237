cp test.sh copy & sleep 0.005; cmp test.sh copy
