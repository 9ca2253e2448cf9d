# shellcheck shell=bash
# Starts a Slurm cluster of one machine, which pretends to have eight CPUs. Jobs in the partition
# "urgent" preempt the others.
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
PartitionName=main Nodes=engine Default=YES State=UP GraceTime=90
PartitionName=urgent Nodes=engine PriorityTier=2
PreemptType=preempt/partition_prio
PreemptMode=CANCEL
END
slurmctld
slurmd
await prints '^idle$' sinfo -h -o %T
