# shellcheck shell=bash
# Trains examples/training through a scancel, a preemption, a crash of the only node and six time limits.
# shellcheck source=.ci/engine/slurm-cluster.sh
. "$SOURCE/.ci/engine/slurm-cluster.sh"
on_failure() { squeue && coflux pools launches && coflux logs "$run" | tail -n 40; }
steps=10000

start_node() {
  coflux-node --name m1 --data-dir m1 --secret-file keys/mesh-secret --bind 10.99.0.1 --new-mesh --http-port 7001 >>m1.log 2>&1 &
  node=$!
  await prints leader coflux nodes
}
coflux-node init --out keys >/dev/null
COFLUX_TOKEN=$(<keys/admin-token) && export COFLUX_TOKEN COFLUX_HOST=engine:7001
start_node

# The copy records each step, and is slow until all faults have happened.
cp -R "$SOURCE/examples/training" project
touch slow steps.txt
cat >>project/model.py <<END
import os, time
def record(self, *_):
    with open("$PWD/steps.txt", "a") as file:
        print(self.global_step, os.environ["SLURM_JOB_ID"], file=file)
    time.sleep(0.2 * os.path.exists("$PWD/slow"))
Model.on_train_batch_start = record
SAVE_INTERVAL = 100
END
coflux deploy project

use_pool slurm.toml
echo "export PATH=$PYTORCH:\$PATH TMPDIR=/var/tmp OMP_NUM_THREADS=1" >>pools/slurm.sbatch
start_launcher
run=$(submit training/train $steps)

job=0
trains_in_new_job() { [ "$(awk 'END { print $2 + 0 }' steps.txt)" -gt "$job" ]; }
await_next_job() { await trains_in_new_job && job=$(awk 'END { print $2 }' steps.txt); }

echo "scancel"
await_next_job
scancel "$job"

echo "a crash of the only node"
await_next_job
kill -KILL "$node"
sleep 45
start_node
await prints "saved step $(($(wc -l <steps.txt) / 100 * 100 + 100))" coflux logs "$run"
! trains_in_new_job || fail "the task has restarted"

echo "a preemption"
stop_launcher
sed -i -e '/^time-limit/s/1h/1m/' -e '/^checkpoint-grace/s/2m/5s/' pools/slurm.toml
start_launcher
sbatch --quiet --partition=urgent --cpus-per-task=8 --wrap true

echo "six time limits"
for _ in {1..7}; do await_next_job; done
rm slow
await prints layers coflux runs result "$run"
limits=$(coflux runs inspect "$run" -o json | grep -o 'cluster-[0-9]* reached its time limit' | sort -u | wc -l)
[ "$limits" -ge 7 ] || fail "only $limits jobs have reached a time limit, including the preempted one"
cut -d ' ' -f 1 steps.txt | cmp - <(seq 0 $((steps - 1))) || fail "a step was repeated or skipped"

coflux runs result "$run" >weights.json
OMP_NUM_THREADS=1 PYTHONPATH=$SOURCE/examples/training "$PYTORCH/python" -B - >uninterrupted.log 2>&1 <<END || fail "the weights differ"
import json, pathlib, model
assert model.fit($steps, pathlib.Path("uninterrupted.ckpt"), lambda: None) == json.load(open("weights.json"))
END
echo "$steps steps in $(cut -d ' ' -f 2 steps.txt | uniq | wc -l) jobs, each once, with the weights of an uninterrupted run"
