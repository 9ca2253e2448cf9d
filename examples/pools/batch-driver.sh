#!/bin/bash
# A driver to adapt for PBS, LSF or a cloud. This one uses Slurm, for which there is a built-in driver.
# See "Write a driver" in node/docs/workers.md.
set -euo pipefail

case $1 in
  start) # $2 is the job's name. Other users can read arguments, so the ticket goes into the script.
    read -r ticket
    printf '#!/bin/sh\nexport COFLUX_LAUNCH=%s\nexec coflux pools worker\n' "$ticket" |
      sbatch --job-name="$2" --cpus-per-task=1 --mem=1G --no-requeue \
        --time=$(((COFLUX_POOL_TIME_LIMIT + 59) / 60)) --output='job-%j.log'
    ;;
  list) # $2 is the prefix of the names. With pipefail, an unreachable controller is an error.
    squeue --me --noheader --states=all --format='%j %A %T %r' | awk -v prefix="$2" 'index($1, prefix) == 1 {
      state = "running"
      if ($3 == "PENDING") state = "pending"
      if ($3 ~ /^(COMPLETED|FAILED|OUT_OF_MEMORY)$/) state = "exited"
      if ($3 ~ /^(CANCELLED|TIMEOUT|DEADLINE|NODE_FAIL|BOOT_FAIL)$/) state = "stopped"
      if ($3 == "PREEMPTED") state = "preempted"
      print $1, $2, state, $4
    }'
    ;;
  stop) scancel --quiet "$2" ;;
  logs) tail -n 20 "job-$2.log" ;;
esac
