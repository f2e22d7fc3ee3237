#!/bin/bash
# Runs docs/ci/slurm.sh on a Slurm cluster of one machine: 16 tasks sweep a Raft with a planted bug. The
# merged result must list each finding once, and shrink it once.
#
# Needs root, and the Debian packages slurm-wlm, munge and iproute2. Everything runs in namespaces of
# its own. The simulator to test is the first argument, or $PWD/target/release/examples/raft.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
program=$(realpath "${1:-$here/../../target/release/examples/raft}")
if [ -z "${IN_NAMESPACE:-}" ]; then
  export IN_NAMESPACE=1
  exec unshare --net --uts --pid --fork --kill-child --mount-proc "$0" "$program"
fi

# Slurm accepts no address of the range 127.0.0.0/8.
hostname simulate
ip link set lo up
ip address add 10.77.0.1/32 dev lo

directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
chmod 755 "$directory"
cd "$directory"
mkdir state spool shards
head -c 1024 /dev/urandom > munge.key
chmod 600 munge.key
cat > slurm.conf <<CONF
ClusterName=simulate
SlurmctldHost=simulate(10.77.0.1)
SlurmUser=root
AuthInfo=socket=$directory/munge.socket
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
SelectType=select/cons_tres
SlurmdParameters=config_overrides
StateSaveLocation=$directory/state
SlurmdSpoolDir=$directory/spool
SlurmctldPidFile=$directory/slurmctld.pid
SlurmdPidFile=$directory/slurmd.pid
SlurmctldLogFile=$directory/slurmctld.log
SlurmdLogFile=$directory/slurmd.log
NodeName=simulate NodeAddr=10.77.0.1 CPUs=4 State=UNKNOWN
PartitionName=all Nodes=simulate Default=YES State=UP
CONF
export SLURM_CONF=$directory/slurm.conf
munged --force --socket=munge.socket --key-file="$directory/munge.key" \
  --pid-file="$directory/munged.pid" --log-file="$directory/munged.log" \
  --seed-file="$directory/munged.seed" 2> munged.err || { cat munged.err; exit 1; }
slurmctld
slurmd

export BUG=3 SIMULATE=$program SEEDS=0..800
job=$(sbatch --parsable "$here/slurm.sh")
sbatch --wait --dependency=afterany:"$job" --output=merge.log \
  --wrap "$program merge shards/*/ --out results" || true
cat merge.log
python3 - <<'CHECK'
import glob, json
result = json.load(open("results/summary.json"))
shards = [json.load(open(path)) for path in glob.glob("shards/*/summary.json")]
shrunk = glob.glob("results/failures/*/shrunk.json")
assert len(shards) == 16 and all(shard["seeds"] == 50 for shard in shards), len(shards)
assert result["seeds"] == 800 and result["missing"] == [], result["missing"]
merged = len(result["findings"])
assert sum(len(shard["findings"]) for shard in shards) > merged, "a finding shows in several shards"
assert len(shrunk) == merged > 0, result["findings"]
assert not glob.glob("shards/*/failures/*/shrunk.json"), "shards shrink nothing"
print(f"16 tasks, {merged} findings, each shrunk once")
CHECK
