#!/bin/bash
# GNU parallel: 16 processes share the seeds. With --sshlogin, they run on other machines.
SIMULATE=${SIMULATE:-target/release/vsr-sim}
SEEDS=${SEEDS:-0..1000000}

# The exit codes 10 to 30 are results, which `merge` reports. Any other one is retried.
# shellcheck disable=SC2016 # The shell of each slice expands these variables.
accept_results='{ code=$?; [ $code -ge 10 ] && [ $code -le 30 ] || exit $code; }'

mkdir -p shards
parallel --halt never --retries 3 "$SIMULATE sweep --seeds $SEEDS --profile mixed --jobs 1 \
  --partition slice:{}/16 --out shards/{} --resume >> shards/{}.log || $accept_results" ::: {1..16}
$SIMULATE merge shards/*/ --out results
