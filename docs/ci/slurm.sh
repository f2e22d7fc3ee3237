#!/bin/bash
# Slurm: an array of 16 tasks shares the seeds. Tasks that are killed or requeued continue where they
# were. Build first, then submit both jobs from a directory that all machines share:
#
#   mkdir -p shards
#   job=$(sbatch --parsable docs/ci/slurm.sh)
#   sbatch --dependency=afterany:$job --wrap 'target/release/vsr-sim merge shards/*/ --out results'
#
#SBATCH --job-name=simulate
#SBATCH --array=1-16
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --output=shards/%a.log
SIMULATE=${SIMULATE:-target/release/vsr-sim}
SEEDS=${SEEDS:-0..1000000}

# The exit codes 10 to 30 are results, which `merge` reports. Any other one fails the task.
$SIMULATE sweep --seeds "$SEEDS" --profile mixed --partition auto --jobs "${SLURM_CPUS_ON_NODE:-1}" \
  --out "shards/$SLURM_ARRAY_TASK_ID" --resume ||
  { code=$?; [ $code -ge 10 ] && [ $code -le 30 ] || exit $code; }
