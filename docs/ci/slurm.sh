#!/bin/bash
# Slurm: an array of 16 tasks shares the seeds. Tasks that are killed or requeued continue where they
# were. Build first, then submit both jobs from a directory that all machines share:
#
#   mkdir -p shards
#   job=$(sbatch --parsable docs/ci/slurm.sh)
#   sbatch --dependency=afterany:$job --wrap 'target/release/vsr-sim merge shards/* --out results'
#
#SBATCH --job-name=simulate
#SBATCH --array=1-16
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --output=shards/%a.log
SIMULATE=${SIMULATE:-target/release/vsr-sim}
SEEDS=${SEEDS:-0..1000000}

$SIMULATE sweep --seeds "$SEEDS" --partition auto --jobs "${SLURM_CPUS_ON_NODE:-1}" \
  --out "shards/$SLURM_ARRAY_TASK_ID" --resume
# Exit codes from 10 on are findings, which `merge` reports.
code=$?
[ $code -eq 0 ] || [ $code -ge 10 ]
