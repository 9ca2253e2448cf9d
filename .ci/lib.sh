# shellcheck shell=bash
# Functions that the scripts in this directory share. Source it from the top of the repository.

# Under root, the script starts again in the sandbox.
[[ $EUID != 0 || -n ${COFLUX_SANDBOX:-} ]] || exec .ci/sandbox --online bash ".ci/${0##*/}" "$@"

# Build in one way, so that all steps and later runs share one build cache.
export GOFLAGS="${GOFLAGS:-} -buildvcs=false -trimpath -tags=e2e" CGO_ENABLED=0

# Most of a run's CPU time goes into builds. So they have no debug information, go test leaves vet to
# .ci/lint, and Go's tools collect garbage only above a gigabyte. The tests keep the usual collector.
GOFLAGS+=" -gcflags=all=-dwarf=false -ldflags=-w -vet=off '-toolexec=env GOGC=off GOMEMLIMIT=1GiB'"

# Include the tests that a plain go test skips. See node/testkit/heavy.
export COFLUX_HEAVY=1

# Some shells set this. It hides output that a process would lose in its buffer.
unset PYTHONUNBUFFERED

# The cache shared between runs. It is safe to delete.
cache=$(realpath -m "${XDG_CACHE_HOME:-$HOME/.cache}/coflux-ci")
mkdir -p "$cache/programs" "$cache/durations"

# skip REASON ends a check that cannot run on this machine. It is reported, and does not count as passed.
skipped=77
skip() {
  echo "skipped: $*"
  exit "$skipped"
}

# need NAME skips a step or shard if its packages in .ci/dependencies are not installed.
need() {
  local missing
  missing=$(.ci/dependencies --missing "$1")
  [ -z "$missing" ] || skip "missing packages: $missing. To install them, run as root: .ci/dependencies $1"
}

# python_env NAME REQUIREMENT... prints the path of a virtual environment with these packages. It is
# rebuilt when they or Python change, and once a week to pick up new releases.
python_env() {
  local env=$cache/$1 stamp
  stamp="${*:2} $(python3 --version) $(date +%G-%V)"
  (
    flock 9
    [ "$(cat "$env/stamp" 2>/dev/null)" != "$stamp" ] || exit 0
    python3 -m venv --clear "$env" && "$env/bin/pip" install -q --disable-pip-version-check --no-compile "${@:2}" || exit
    # The packages' own tests are most of their code. Like pip, ignore files that do not compile.
    "$env/bin/python" -W ignore -m compileall -qq -x /tests/ "$env/lib" || true
    echo "$stamp" >"$env/stamp"
  ) 9>"$env.lock" >&2 || return
  echo "$env"
}

# project_tools NAME REQUIREMENT... is like python_env, but adds uv. The directory "wheels" in it has
# what the registry of TestProjects serves: the build backends, and uv for the nodes.
project_tools() {
  local env
  env=$(python_env "$@" uv) || return
  "$env/bin/pip" download -q --disable-pip-version-check --only-binary :all: -d "$env/wheels" \
    editables hatchling pdm-backend poetry-core setuptools setuptools-scm wheel {uv,uv-build}=="$("$env/bin/uv" --version | cut -d' ' -f2)" >&2 || return
  echo "$env"
}

# conda_env NAME PACKAGE... installs programs from conda-forge into the cache, and prints their directory.
conda_env() {
  local env=$cache/$1
  (
    flock 9
    [ "$(cat "$env/stamp" 2>/dev/null)" != "${*:2}" ] || exit 0
    rm -rf "$env"
    micromamba create -q -y -p "$env" --override-channels -c conda-forge "${@:2}" && echo "${*:2}" >"$env/stamp"
  ) 9>"$env.lock" >&2 || return
  echo "$env/bin"
}

# go_tool PACKAGE@VERSION installs a Go program into the cache, and prints its path. Unlike go run, it
# contacts the module proxy only the first time, and tries again if that fails.
go_tool() {
  local dir name=${1##*/}
  dir=$cache/programs/$name-$(go env GOVERSION)
  for _ in 1 2 3; do
    [ -x "$dir/${name%@*}" ] || GOBIN=$dir go install "$1" >&2 || { sleep 10 && continue; }
    echo "$dir/${name%@*}"
    return
  done
  return 1
}

ruff_requirement='ruff==0.17.*'

# density_tools prints the directories of the programs that cmd/internal/dev/density runs, as for PATH.
density_tools() {
  local golines env
  golines=$(go_tool github.com/golangci/golines@v0.16.1) || return
  env=$(python_env ruff "$ruff_requirement") || return
  echo "${golines%/*}:$env/bin"
}

# libraries_env prints the path of the environment with the linters, and with the libraries and
# clients that the Python package and the examples work with.
libraries_env() {
  python_env libraries "$ruff_requirement" mypy pytest pytest-xdist uv attrs celery cloudpickle dask django django-tasks \
    flask ipykernel ipywidgets joblib matplotlib msgspec nbclient openpyxl opentelemetry-sdk optuna pandas polars 'psycopg[binary]' pyarrow pydantic \
    python-dotenv scikit-learn sqlalchemy tqdm fastapi httpx typer boto3 requests stripe
}

# build_programs DIRECTORY puts coflux and coflux-node there. Like the end-to-end tests, it links them
# only if the copies in the cache are out of date.
build_programs() (
  flock 9
  go build -o "$cache/programs/current/" ./cmd/coflux ./cmd/coflux-node
  cp "$cache"/programs/current/coflux{,-node} "$1"
) 9>"$cache/programs/current.lock"

# A test that fails is retried once. Each retry is a bug to fix: it is logged in this file, and more
# than three in one run fail it.
export COFLUX_CI_FLAKY=$cache/flaky.log
export COFLUX_CI_RUN=${COFLUX_CI_RUN:-"$(date -u +%FT%TZ)/$RANDOM $(git rev-parse --short HEAD)"}

# testrun ARGUMENT... runs cmd/internal/dev/testrun. Unlike go run, it keeps the exit status.
testrun() {
  CGO_ENABLED=0 flock "$cache/programs/testrun.lock" go build -o "$cache/programs/" ./cmd/internal/dev/testrun &&
    "$cache/programs/testrun" "$@"
}

# go_test FLAG... -- PACKAGE... runs go test, and retries the tests that failed.
go_test() { testrun test "$@"; }

# go_shard NAME [FLAG...] runs the Go tests that .ci/shards assigns to a shard, with all their cases.
go_shard() { COFLUX_SLOW=1 testrun shard "$@"; }

# libraries_test runs the Go tests that need an interpreter with libraries, and uv.
libraries_test() {
  local env
  env=$(libraries_env)
  PATH=$PATH:$env/bin COFLUX_TEST_PYTHON=$env/bin/python go_shard libraries
}

# race_test FLAG... -- PACKAGE... is go_test with the race detector.
race_test() {
  need race
  CGO_ENABLED=1 go_test -race "$@"
}

# compare_speed FLAG runs coflux bench with --against or --cost-against the commit in .ci/speed.
compare_speed() (
  dir=$(mktemp -d)
  trap 'rm -rf "$dir"' EXIT
  mkdir "$dir/source"
  git archive "$(<.ci/speed)" | tar -x -C "$dir/source"
  go build -C "$dir/source" -o "$dir/before/" ./cmd/coflux
  build_programs "$dir"
  testrun retry "speed$1" "$dir/coflux" bench "$1" "$dir/before"
)

# run_check NAME COMMAND... runs a step or shard, and sets result to passed, skipped or FAILED, and
# summary to a line with that and the duration. Do not call it in a condition, which would make the
# command ignore errors.
run_check() {
  local began=$SECONDS
  printf '\n== %s (after %ss)\n' "$1" "$SECONDS"
  : >"$COFLUX_CI_DURATIONS"
  trap 'exit 130' INT # an interrupted check has no result
  set +e
  (
    set -e
    "${@:2}"
  ) </dev/null
  case $? in
    0) result=passed ;;
    "$skipped") result=skipped ;;
    *) result=FAILED ;;
  esac
  set -e
  # shellcheck disable=SC2034 # for the caller
  printf -v summary '%6ss  %s: %s' "$((SECONDS - began))" "$1" "$result"
}

# print_retries lists the retries in the log, and those of this run.
print_retries() {
  [ -s "$COFLUX_CI_FLAKY" ] || return 0
  echo "Tests that passed only on a retry, or failed twice, on this machine. Fix them, and remove them from $COFLUX_CI_FLAKY:"
  cut -d ' ' -f 3- "$COFLUX_CI_FLAKY" | sort | uniq -c | sort -rn
  echo "In this run: $(sed -n "s|^$COFLUX_CI_RUN ||p" "$COFLUX_CI_FLAKY" | paste -sd ' ' | grep . || echo none)"
}
