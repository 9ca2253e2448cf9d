# shellcheck shell=bash
# Functions that the scripts in this directory share. Source it from the top of the repository.

# Build as releases do, so that all steps and later runs share one build cache.
export GOFLAGS="${GOFLAGS:-} -buildvcs=false -trimpath" CGO_ENABLED=0

# The cache shared between runs. It is safe to delete.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/coflux-ci
mkdir -p "$cache"

# have PROGRAM [PACKAGE] installs a Debian package if the program is missing, and fails if it cannot.
have() {
  command -v "$1" >/dev/null || (
    flock 9 # apt-get fails while another one runs
    apt-get update -qq && apt-get install -y -qq --no-install-recommends "${2:-$1}"
  ) 9>"$cache/apt.lock" >/dev/null 2>&1
}

# skip REASON ends a check that cannot run on this machine. It is reported and not recorded as passed.
skipped=77
skip() {
  echo "skipped: $*"
  exit "$skipped"
}

# python_env NAME REQUIREMENT... prints the path of a virtual environment with these packages. It is
# rebuilt when they or Python change, and once a week to pick up new releases.
python_env() {
  local env=$cache/$1 stamp
  stamp="${*:2} $(python3 --version) $(date +%G-%V)"
  (
    flock 9
    [ "$(cat "$env/stamp" 2>/dev/null)" != "$stamp" ] || exit 0
    python3 -m venv --clear "$env" && "$env/bin/pip" install -q --disable-pip-version-check "${@:2}" && echo "$stamp" >"$env/stamp"
  ) 9>"$env.lock" >&2 || return
  echo "$env"
}

# libraries_env prints the path of the environment with the linters, and with the libraries that the
# Python package and the examples work with.
libraries_env() {
  python_env libraries 'ruff==0.17.*' mypy pydantic pandas pyarrow matplotlib scikit-learn openpyxl chardet \
    cloudpickle pytest pytest-xdist
}

# tests_matching PATTERN PATH... prints an argument for -run that selects the tests whose bodies match.
tests_matching() {
  local names
  # shellcheck disable=SC2016 # $0 and $2 are awk's
  names=$(git ls-files -- "${@:2}" | grep '_test\.go$' | PATTERN=$1 xargs awk '
    FNR == 1 || /^func / { name = "" }
    /^func Test/ { name = $2; sub(/\(.*/, "", name) }
    $0 ~ ENVIRON["PATTERN"] && name != "" { print name }' | sort -u | paste -sd '|')
  [ -n "$names" ] || { echo "no test in ${*:2} matches $1" >&2; return 1; }
  echo "^($names)\$"
}

# A test that fails is retried once, because real processes are sensitive to machine load. Each
# retry is a bug to fix: it is logged in $flaky, and more than three fail the run.
flaky=$cache/flaky.log
export COFLUX_CI_RUN=${COFLUX_CI_RUN:-$(date -u +%FT%TZ)/$$}

# record_retry NAME...
record_retry() {
  echo "-- failed, retrying once: $*"
  for name; do echo "$COFLUX_CI_RUN $(git rev-parse --short HEAD) $name"; done >>"$flaky"
  [ "$(retried | wc -l)" -le 3 ] || { echo "more than three tests failed:"; retried; exit 1; }
}

# retried prints the tests that this run has retried.
retried() { [ ! -e "$flaky" ] || sed -n "s|^$COFLUX_CI_RUN [^ ]* ||p" "$flaky"; }

# go_test FLAG... -- PACKAGE... runs go test, and retries the tests that failed.
go_test() {
  local flags=() log failures failure package names
  while [ "$1" != -- ]; do flags+=("$1"); shift; done
  shift
  log=$(mktemp)
  if go test "${flags[@]}" "$@" 2>&1 | tee "$log"; then rm "$log"; return; fi
  # One line for each failed package, with its failed tests. It has none if TestMain failed.
  mapfile -t failures < <(awk '
    /^--- FAIL: / { names = names " " $3 }
    $1 == "FAIL" && $2 ~ "/" { print $2 names; names = "" }' "$log")
  # A retry could hide a violated invariant (faulttest.Marker), a data race or a panic, including one
  # in a node log that a test printed.
  if grep -qE 'INVARIANT VIOLATED|^\s*(WARNING: DATA RACE|panic: |fatal error: )|\[(build|setup) failed\]$' "$log"; then failures=(); fi
  rm "$log"
  [ "${#failures[@]}" != 0 ] || return 1
  for failure in "${failures[@]}"; do
    read -r package names <<<"$failure"
    # shellcheck disable=SC2086 # names is a list
    record_retry ${names:-$package}
    go test "${flags[@]}" -count=1 ${names:+-run "^(${names// /|})\$"} "$package" || return
  done
}

# slow_tests SKIP PATH... runs the tests that need COFLUX_SLOW=1, or do more with it.
slow_tests() {
  local tests packages
  tests=$(tests_matching 'COFLUX_SLOW|slow\(t\)|forEachMode\(t|seeds\([0-9]|trials\([0-9]' "${@:2}")
  mapfile -t packages < <(git grep -l COFLUX_SLOW -- "${@:2}" | sed -n 's|^\(.*\)/[^/]*_test\.go$|./\1|p' | sort -u)
  COFLUX_SLOW=1 go_test -timeout 1h -run "$tests" -skip "$1" -- "${packages[@]}"
}
