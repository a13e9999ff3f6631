#!/bin/sh
# One part of a sweep. From the top of the repository, with `sim` on the PATH:
#     sbatch --wait docs/fleet/sweep.sbatch "$(git rev-parse HEAD)" 0..200
#SBATCH --array=1-8
#SBATCH --output=part-%A-%a.jsonl
#SBATCH --error=part-%A-%a.log
exec sim sweep scenarios/*.toml --zoo scenarios/zoo --fresh "$1" --seeds "$2" \
    --set conduct=true --undecided 100 --shard auto --jobs "${SLURM_CPUS_PER_TASK:-1}" --json
