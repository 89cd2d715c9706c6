#!/usr/bin/env bash
# Runs a campaign as a Slurm job array, and merges its shards. The exit code is that of `trial merge`.
#
#   slurm.sh SHARDS DIR [--hunt] [ARGUMENTS OF trial explore OR trial hunt]
#   slurm.sh 64 results --swarm --time 45m --campaign 7
#   slurm.sh 8 results --hunt --time 20m --copies in:out --expect exactly-once -- python app.py
#
# All nodes must see DIR and the same `trial`. CPUS sets the cores of a shard; SBATCH_PARTITION, SBATCH_TIMELIMIT and Slurm's other
# variables apply. A requeued job continues an unfinished shard, and so does a second call of this script.
set -euo pipefail

usage='usage: slurm.sh SHARDS DIR [--hunt] [ARGUMENTS OF trial explore OR trial hunt]'
shards=${1:?$usage} out=${2:?$usage} cpus=${CPUS:-4}
shift 2
command=explore
if [ "${1:-}" = --hunt ]; then command=hunt; shift; fi
trial=$(command -v trial) || { echo 'slurm.sh: trial is not in PATH' >&2; exit 2; }
mkdir -p "$out"

# The merge takes only the shards that this call has run or continued. DIR can still have those of an earlier call.
id=$HOSTNAME-$$-$(date +%s)

# A failed shard must not skip the merge, which gives the verdict.
sbatch --wait --requeue --job-name trial --array "0-$((shards - 1))" --cpus-per-task "$cpus" --output "$out/job-%a.log" \
  /dev/stdin "$trial" "$command" --shard auto --jobs "$cpus" --out "$out" --ci-build-id "$id" "$@" >&2 <<'JOB' || true
#!/bin/sh
exec "$@"
JOB

exec "$trial" merge "$out" --out "$out" --ci-build-id "$id"
