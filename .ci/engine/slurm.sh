# shellcheck shell=bash
# Tests examples/slurm and a pool on a cluster of one machine.
# shellcheck source=.ci/engine/slurm-cluster.sh
. "$SOURCE/.ci/engine/slurm-cluster.sh"

start_mesh

for _ in 1 2 3; do
  TMPDIR=/var/tmp sbatch --cpus-per-task=1 --mem=500M "$SOURCE/examples/slurm/worker.sbatch" --provides pool --idle-timeout 30s
done
await prints 'worker is up: .* slots=5' cat slurm-1.out
expect '"has": 524288000' coflux sessions list -o json
stop_worker() { scancel 1; }
kill_node() { restart_node "$(grep -o 'node=https://engine:700.' slurm-2.out | tail -n 1 | grep -o '.$')" 20; }
check_map 'worker slurm-1 was stopped with its Slurm job 1'
for job in 2 3; do await prints 'JobState=COMPLETED' scontrol show job $job; done
! grep -E '\[(ERROR|WARN)\]' slurm-*.out | grep -v 'still being imported' || fail "a worker has logged a problem"

live_jobs() { squeue --noheader --format='job %j'; }
public_text() { squeue --format=%all && scontrol show job; }
pause_engine() {
  pkill -KILL -x slurmctld # the sandbox has only our own processes
  "$@"
  slurmctld
}
use_pool slurm.toml
sed -i 's/2G/1500M/' pools/slurm.*
echo 'export TMPDIR=/var/tmp' >>pools/slurm.sbatch
check_pool

echo "a pool whose jobs reach Slurm's time limit"
stop_launcher
sed -i /^checkpoint-grace/d pools/slurm.toml # with it, a worker notices the new limit and exits in time
start_launcher
expire_jobs() { for job in $(squeue --noheader --format=%A); do scontrol update "JobId=$job" TimeLimit=1; done; }
run_ranks 4 expire_jobs
expect TIMEOUT squeue --states=all --format=%T

echo "pools that do not work, and a driver of one's own"
sed -i '2i #SBATCH --begin=now+1hour' pools/slurm.sbatch
check_explained 'pending since .*: BeginTime'
sed -i -e /--begin/d -e '$a module load python' pools/slurm.sbatch
check_explained 'FAILED, exit status 127.*module: command not found'
expect 'module: command not found' coflux doctor
sed -i -e '$d' -e 's/--cpus-per-task=2/--cpus-per-task=1/' pools/slurm.sbatch
expect 'declares cpu=2, but this job has cpu=1' coflux pools check pools/slurm.toml
sed -i 's/--cpus-per-task=1/--cpus-per-task=2 --array=1-2/' pools/slurm.sbatch
expect 'one launch has started 2 jobs' coflux pools check pools/slurm.toml
printf 'driver = "./batch-driver.sh"\ntime-limit = "10m"\nmax-workers = 1\n' >pools/own.toml
TMPDIR=/var/tmp coflux pools check pools/own.toml
