# shellcheck shell=bash
# Tests examples/slurm on a cluster of one machine, which pretends to have eight CPUs.
export SLURM_CONF=$PWD/slurm.conf
on_failure() { squeue && tail -n 15 slurm-*.out; }

mkdir state spool /run/munge
(umask 077 && openssl rand 128 >/run/munge/key)
munged --force --key-file=/run/munge/key --seed-file=/run/munge/seed --log-file="$PWD/munged.log"
echo CgroupPlugin=cgroup/v1 >cgroup.conf
cat >"$SLURM_CONF" <<END
ClusterName=test
SlurmctldHost=engine
SlurmUser=root
StateSaveLocation=$PWD/state
SlurmdSpoolDir=$PWD/spool
SlurmctldLogFile=$PWD/slurmctld.log
SlurmdLogFile=$PWD/slurmd.log
MailProg=/bin/true
MpiDefault=none
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU_Memory
SchedulerParameters=batch_sched_delay=0
SlurmdParameters=config_overrides
NodeName=engine CPUs=8 RealMemory=8000
PartitionName=main Nodes=engine Default=YES State=UP
END
slurmctld
slurmd
await prints '^idle$' sinfo -h -o %T

coflux-node init --out keys >/dev/null
declare -A pids
for n in 1 2 3; do
  coflux-node --name "m$n" --data-dir "m$n" --secret-file keys/mesh-secret --bind 10.99.0.1 --bootstrap-expect 3 \
    --http-port "700$n" --gossip-port "710$n" --peer-port "720$n" --join 10.99.0.1:7101,10.99.0.1:7102 >"m$n.log" 2>&1 &
  pids[700$n]=$!
done
export COFLUX_HOST=engine:7001,engine:7002,engine:7003
COFLUX_TOKEN=$(<keys/admin-token) && export COFLUX_TOKEN
await prints 'survives the loss of any one' coflux nodes
deploy_project

for _ in 1 2 3; do
  TMPDIR=/var/tmp sbatch --cpus-per-task=1 --mem=500M "$SOURCE/examples/slurm/worker.sbatch" --provides pool --idle-timeout 30s
done
await prints 'worker is up: .* slots=5' cat slurm-1.out
expect '"has": 524288000' coflux sessions list -o json
stop_worker() { scancel 1; }
kill_node() { kill -KILL "${pids[$(grep -o 'node=https://engine:700.' slurm-2.out | tail -n 1 | cut -d : -f 3)]}"; }
check_map 'worker slurm-1 was stopped with its Slurm job 1'
for job in 2 3; do await prints 'JobState=COMPLETED' scontrol show job $job; done
! grep -E '\[(ERROR|WARN)\]' slurm-*.out || fail "a worker has logged a problem"
