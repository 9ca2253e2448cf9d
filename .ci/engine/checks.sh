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
