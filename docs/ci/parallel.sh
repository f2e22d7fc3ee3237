#!/bin/bash
# GNU parallel: 16 processes share the seeds. With --sshlogin, they run on other machines.
SIMULATE=${SIMULATE:-target/release/vsr-sim}
SEEDS=${SEEDS:-0..1000000}

mkdir -p shards
parallel --halt never "$SIMULATE sweep --seeds $SEEDS --partition slice:{}/16 --jobs 1 \
  --out shards/{} --resume > shards/{}.log" ::: {1..16}
$SIMULATE merge shards/*/ --out results
