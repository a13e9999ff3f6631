#!/bin/sh
# Runs a sweep as a Slurm array of eight shards. From the repository root, with `sim` on the PATH:
#     sbatch --wait docs/fleet/sweep.sbatch "$(git rev-parse HEAD)" 0..200
#SBATCH --array=1-8
#SBATCH --output=part-%A-%a.jsonl
#SBATCH --error=part-%A-%a.log
exec sim sweep scenarios/*.toml --zoo scenarios/zoo --fresh "$1" --seeds "$2" \
    --set conformance=true --undecided 100 --shard auto --jobs "${SLURM_CPUS_PER_TASK:-1}" --json
