#!/bin/sh
# A worker that runs deployed code. Log in first, with a token that has the worker role:
#   coflux login https://m1:7777
#   sbatch --array=1-3 worker.sbatch
#SBATCH --job-name=coflux-worker
#SBATCH --cpus-per-task=2
#SBATCH --mem=2G
#SBATCH --time=01:00:00
#SBATCH --no-requeue

# --time-limit matches --time above. --drain-timeout is shorter than Slurm's KillWait.
exec coflux worker --deployed --name "slurm-$SLURM_JOB_ID" \
  --time-limit 1h --idle-timeout 5m --connect-timeout 10m --drain-timeout 20s \
  --checkpoint-grace 2m --lease 10m "$@"
