# shellcheck shell=bash
# Tests a file of examples/pools. The engine's script defines these functions:
#   live_jobs        prints "job ..." for each pending or running job, and other lines for what is left of one
#   public_text      prints what other users can see of the jobs
#   pause_engine     makes the controller unavailable while it runs a command

launcher_env=()
set_launcher_env() { launcher_env=("$@"); }

# use_pool FILE copies the examples, and shortens the timeouts.
use_pool() {
  cp -R "$SOURCE/examples/pools" .
  pool=pools/$1
  printf 'idle-timeout = "10s"\npoll-interval = "2s"\n' >>"$pool"
  launcher_token=$(coflux tokens create --role worker --name launcher 2>/dev/null | grep -o 'cflx_[^ ]*' | head -n 1)
}

start_launcher() {
  env COFLUX_TOKEN="$launcher_token" "${launcher_env[@]}" coflux pools run "$pool" >>launcher.log 2>&1 &
  launcher=$!
  await prints "process $launcher on" coflux pools inspect cluster
}

stop_launcher() { kill "$launcher" && wait "$launcher"; }

launches() { coflux pools launches -o json | python3 -c "import json, sys; all = json.load(sys.stdin); print($1)"; }
is_at_zero() { [ "$(launches 'sum("endedAt" not in l for l in all)')" = 0 ] && [ -z "$(live_jobs)" ]; }

# run_ranks SECONDS COMMAND... makes 200 calls that only the pool can run, and runs the command midway.
run_ranks() {
  local before most
  before=$(launches 'len(all)')
  (while sleep 0.5; do live_jobs 2>/dev/null | grep -c ^job || true; done) >live.txt &
  local sampler=$!
  run=$(submit sweep/ranks 200 "$1")
  await has_finished 20
  "${@:2}"
  await prints '"correct": *200' coflux runs result "$run"
  await is_at_zero
  kill $sampler
  most=$(sort -n live.txt | tail -n 1)
  [[ $most == [1-4] ]] || fail "the engine had $most jobs at once"
  ! prints 'launch cluster-[0-9]' coflux tokens list >/dev/null || fail "the token of a launch is still valid"
  echo "$(($(launches 'len(all)') - before)) launches, at most $most at once, none leaked"
}

# report_times prints how long the first call of the pool's first run has waited.
report_times() {
  launches "'%d ms to the launch, %d ms for the engine and the start of the worker, %d ms to install, import and call' % (
    (launched := all[-1]['createdAt']) - (times := $(coflux runs result "$run"))['made'],
    (connected := min(l['connectedAt'] for l in all if 'connectedAt' in l)) - launched, times['started'] - connected)"
}

hides_tokens() { ! { public_text && ps -eo args; } | grep -E 'cfl[xt]_[[:alnum:]_-]{20}' || fail "a token is visible"; }

cause_faults() {
  kill -KILL "$launcher"
  wait "$launcher" || true
  kill_leader
  start_launcher
  pause_engine await prints 'cannot list the jobs' coflux pools
}

check_pool() {
  echo "a pool"
  coflux pools check "$pool"
  start_launcher
  run_ranks 0.2 hides_tokens
  report_times
  echo "a pool that loses its launcher, the leader and the engine's controller"
  run_ranks 2 cause_faults
}

# check_explained PATTERN checks that 'coflux why' says why the pool's jobs do not serve.
check_explained() {
  stop_launcher
  start_launcher
  run=$(submit sweep/ranks 1 0)
  await prints "$1" coflux why "$run"
  coflux runs cancel "$run" >/dev/null
  await is_at_zero
}
