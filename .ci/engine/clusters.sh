# shellcheck shell=bash
# Tests a pool at a site with accounting and two Slurm clusters, home and away. The launcher is on
# home. Each cluster has one machine, which pretends to have eight CPUs and two AMD GPUs.
export SLURM_CONF=$PWD/home/slurm.conf
on_failure() { squeue --clusters=all --states=all; coflux pools launches; }

start_accounting() {
  mkdir /run/munge /run/db
  (umask 077 && openssl rand 128 >/run/munge/key)
  munged --force --key-file=/run/munge/key --seed-file=/run/munge/seed --log-file="$PWD/munged.log"
  mariadb-install-db --no-defaults --datadir=/run/db --innodb-log-file-size=16M --force >mariadb.log 2>&1
  mariadbd --no-defaults --user=root --datadir=/run/db --socket=/run/db/socket --bind-address=127.0.0.1 \
    --skip-grant-tables --innodb-log-file-size=16M >mariadb.log 2>&1 &
  await mariadb --no-defaults --socket=/run/db/socket -e 'select 1'
  install -m 600 /dev/stdin home/slurmdbd.conf <<END
DbdHost=engine
SlurmUser=root
LogFile=$PWD/slurmdbd.log
StorageType=accounting_storage/mysql
StorageHost=127.0.0.1
END
  slurmdbd
  await sacctmgr list clusters
}

# configure_cluster NAME PORT
configure_cluster() {
  mkdir -p "$1"/{state,spool}
  echo CgroupPlugin=cgroup/v1 >"$1/cgroup.conf"
  for n in 0 1; do mknod "/run/$1-gpu$n" c 1 3; done # like /dev/null
  echo "Name=gpu File=/run/$1-gpu[0-1] Flags=amd_gpu_env" >"$1/gres.conf"
  cat >"$1/slurm.conf" <<END
ClusterName=$1
SlurmctldHost=engine
SlurmctldPort=$2
SlurmdPort=$(($2 + 1))
SlurmUser=root
StateSaveLocation=$PWD/$1/state
SlurmdSpoolDir=$PWD/$1/spool
SlurmctldPidFile=$PWD/$1/slurmctld.pid
SlurmdPidFile=$PWD/$1/slurmd.pid
SlurmctldLogFile=$PWD/$1-slurmctld.log
SlurmdLogFile=$PWD/$1-slurmd.log
AccountingStorageType=accounting_storage/slurmdbd
AccountingStorageHost=engine
AccountingStorageEnforce=limits
MailProg=/bin/true
MpiDefault=none
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU_Memory
SchedulerParameters=batch_sched_delay=0,sched_interval=2
SlurmdParameters=config_overrides
GresTypes=gpu
NodeName=engine CPUs=8 RealMemory=8000 Gres=gpu:2
PartitionName=main Nodes=engine Default=YES State=UP
END
}

# on CLUSTER COMMAND... runs a command as on a machine of that cluster.
on() { SLURM_CONF=$PWD/$1/slurm.conf "${@:2}"; }

configure_cluster home 6820
configure_cluster away 6830
start_accounting
for cluster in home away; do
  sacctmgr --immediate add cluster $cluster >/dev/null
  on $cluster slurmctld
  on $cluster slurmd
  await prints '^idle$' sinfo --clusters=$cluster -h -o %T
done

start_mesh
use_pool slurm.toml
sed -i -e 's/2G/1500M/' -e 's/max-workers = 4/max-workers = 2/' "${pool:?}"

# use_template OPTIONS [COMMAND]
use_template() {
  printf '#SBATCH --cpus-per-task=2 --mem-per-cpu=750M %s\nexport TMPDIR=/var/tmp\n%s\n' "$1" "${2:-}" >pools/slurm.sbatch
}
live_jobs() { squeue --clusters="${1:-all}" --noheader --format='job %j' | sort -u; }
has_jobs() { [ "$(live_jobs "$1" | wc -l)" = "$2" ]; }
cancel_run() { coflux runs cancel "$run" >/dev/null && await is_at_zero; }
restart_launcher() { stop_launcher && start_launcher; }
without_away() {
  local pid
  pid=$(<away/slurmctld.pid)
  kill "$pid"
  await test ! -e "/proc/$pid/exe"
  "$@"
  on away slurmctld
  await squeue --clusters=away
}

echo "joblib fills a pool that has never had a worker"
use_template --begin=now+1hour
sed -e 's/max-workers = 2/max-workers = 60\nmax-pending = 60/' -e /max-hours/d -e 's/cpu = 2/cpu = 1/' "$pool" >pools/wide.toml
pool=pools/wide.toml start_launcher
uv pip install --quiet --offline --no-index --find-links "$IMAGES/wheels" --target client joblib cloudpickle
PYTHONPATH=$SOURCE/pyexec/sdk:client python3 -B - >joblib.log 2>&1 <<END &
import signal, time, coflux, joblib
signal.signal(signal.SIGTERM, signal.default_int_handler)
coflux.connect()
with joblib.parallel_config(backend="coflux", requires={"cluster": True}):
    joblib.Parallel(n_jobs=-1)(joblib.delayed(time.sleep)(300) for _ in range(200))
END
await has_jobs home 60
kill $!
await is_at_zero

echo "jobs on another cluster, which goes down, and which the next template does not name"
use_template '--clusters=away --begin=now+1hour'
restart_launcher
run=$(submit sweep/ranks 10 0)
await prints 'job [0-9]+;away.*BeginTime' coflux why "$run"
await has_jobs away 2
without_away await prints 'cannot list the jobs' coflux pools
use_template ''
restart_launcher
await prints '"correct": *10' coflux runs result "$run"
await is_at_zero

echo "the GPUs and the memory of the allocation, with a launcher that is a job itself"
use_template '--clusters=away --gres=gpu:2' "env >$PWD/job.env"
sed -i 's/cpu = 2/cpu = 2, gpu = 2/' "$pool"
set_launcher_env SLURM_JOB_ID=999 SLURM_MEM_PER_NODE=100 CUDA_VISIBLE_DEVICES=7
restart_launcher
run=$(submit sweep/gpus)
await prints '^"0 1"$' coflux runs result "$run"
! grep -E '^(SLURM_MEM_PER_NODE|CUDA_VISIBLE_DEVICES)=' job.env || fail "the job has inherited the launcher's allocation"
await is_at_zero
sed -i 's/, gpu = 2//' "$pool"
set_launcher_env

echo "undeclared GPUs, and a limit on submitted jobs"
sacctmgr --immediate modify user root set MaxSubmitJobs=1 >/dev/null
await prints 'MaxSubmitJobs=1' scontrol show assoc_mgr
use_template --gres=gpu:1
restart_launcher
run=$(submit sweep/ranks 10 3000)
await prints 'AssocMaxSubmitJobLimit' coflux pools
await prints ' running ' coflux pools launches
gpu_run=$(submit sweep/gpus)
await prints 'declares gpu=0' coflux why "$gpu_run"
coflux runs cancel "$gpu_run" >/dev/null
await prints ' failed ' coflux pools launches
first=$(squeue --noheader --format=%A)
scancel "$first"
await sh -c "squeue --noheader --states=running --format=%A | grep -vx $first"
sacctmgr --immediate modify user root set MaxSubmitJobs=-1 >/dev/null

echo "a job that is requeued and held"
held=$(squeue --noheader --states=running --format=%A | head -n 1)
scontrol update "JobId=$held" Requeue=1
scontrol requeuehold State=SpecialExit "$held"
await prints SPECIAL_EXIT coflux pools launches
cancel_run

echo "hints"
use_template --export=NONE "exec /usr/bin/srun $(command -v coflux) pools worker"
expect 'srun --export=ALL' coflux pools check "$pool"
mkdir /run/noexec
mount -t tmpfs -o noexec tmpfs /run/noexec
use_template '' 'export TMPDIR=/run/noexec'
expect 'mounted with noexec' coflux pools check "$pool"
sed 's/sbatch --job-name/sbatch --clusters=away --hold --job-name/' pools/batch-driver.sh | install /dev/stdin pools/blind.sh
printf 'driver = "./blind.sh"\ntime-limit = "10m"\nmax-workers = 1\n' >pools/blind.toml
expect 'never listed .*cancel it yourself' coflux pools check pools/blind.toml
scancel --clusters=away --me

echo "a federation that moves the jobs"
sacctmgr --immediate add federation site clusters=home,away >/dev/null
await prints Synced:Yes scontrol show federation
scontrol update PartitionName=main State=DOWN
use_template ''
coflux pools check "$pool"
expect '^CANCELLED$' squeue --clusters=away --noheader --states=all --format=%T
use_template '' 'sleep 3000'
restart_launcher
run=$(submit sweep/ranks 1 0)
await prints 'job [0-9]+;away.* is running' coflux why "$run"
without_away await prints 'moved to another cluster' coflux why "$run"
cancel_run
