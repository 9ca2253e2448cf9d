# shellcheck shell=bash
# Functions that the engine tests share.

# On a failure, print the end of every log.
on_failure() { :; }
trap '[ $? = 0 ] || { on_failure || true; tail -n 15 ./*.log 2>/dev/null | cut -c 1-300; }' EXIT

fail() {
  echo "FAIL: $*" >&2
  exit 1
}

# await COMMAND... repeats a command until it succeeds, for up to five minutes.
await() {
  local deadline=$((SECONDS + 300)) output
  until output=$("$@" 2>&1); do
    [ "$SECONDS" -lt "$deadline" ] || fail "timed out: $*"$'\n'"$output"
    sleep 1
  done
}

# prints PATTERN COMMAND... succeeds if the output of a command matches, whatever its exit status.
prints() {
  local output
  output=$("${@:2}" 2>&1) || true
  grep -qE -e "$1" <<<"$output" || { echo "$output" && false; }
}

expect() { prints "$@" || fail "the output of '${*:2}' does not match $1"; }

# submit WORKFLOW ARGUMENT... prints the ID of a new run.
submit() { coflux submit --no-wait "$@" | sed -n 's/.*(run: \(R[[:alnum:]]*\)).*/\1/p' | grep .; }

# use_podman configures Podman to keep everything in the work directory, and to pull nothing.
use_podman() {
  export CONTAINERS_CONF=$WORK/containers.conf CONTAINERS_STORAGE_CONF=$WORK/storage.conf
  printf '[storage]\ndriver = "overlay"\ngraphroot = "%s"\nrunroot = "/run/storage"\n' "$WORK/storage" >"$CONTAINERS_STORAGE_CONF"
  cat >"$CONTAINERS_CONF" <<END
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
log_driver = "k8s-file"
[network]
network_backend = "netavark"
network_config_dir = "$WORK/networks"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
pull_policy = "never"
runtime = "runc"
END
}

# deploy_project deploys a project with a dependency, which only the mesh can give to the workers.
deploy_project() {
  UV_OFFLINE=1 UV_FIND_LINKS=$IMAGES/wheels coflux deploy "$SOURCE/.ci/engine/project"
}

# start_mesh starts three nodes on the host, and deploys the project.
start_mesh() {
  coflux-node init --out keys >/dev/null
  for n in 1 2 3; do restart_node $n 0; done
  export COFLUX_HOST=engine:7001,engine:7002,engine:7003
  COFLUX_TOKEN=$(<keys/admin-token) && export COFLUX_TOKEN
  await prints 'survives the loss of any one' coflux nodes
  deploy_project
}

# restart_node N SECONDS kills one of those nodes if it runs, and starts it after a delay.
restart_node() {
  [ -z "${node_pids[$1]:-}" ] || kill -KILL "${node_pids[$1]}"
  (sleep "$2" && exec coflux-node --name "m$1" --data-dir "m$1" --secret-file keys/mesh-secret --bind 10.99.0.1 --bootstrap-expect 3 \
    --http-port "700$1" --gossip-port "710$1" --peer-port "720$1" --join 10.99.0.1:7101,10.99.0.1:7102) >>"m$1.log" 2>&1 &
  node_pids[$1]=$!
}

leader_name() { coflux nodes | awk '/ leader / { print $1 }'; }
kill_leader() { restart_node "$(leader_name | grep -o '.$')" 10; }

# has_finished N reports whether at least N items of the map have a result.
has_finished() { [ "$(coflux runs inspect --no-wait "$run" -o json | grep -c '"type": "value"')" -ge "$1" ]; }

# check_map maps 300 items over three workers. It calls stop_worker and kill_node midway.
check_map() {
  await prints '^3$' sh -c "coflux sessions list -o json | grep -c '\"python\"'"
  run=$(submit sweep/sweep 300)
  await has_finished 30
  stop_worker
  await has_finished 60
  kill_node
  ! has_finished 300 || fail "the run ended before the faults"
  await prints '^"300 correct, on 3 workers"$' coflux runs result "$run"
  expect "$1" coflux runs inspect "$run" -o json
}
