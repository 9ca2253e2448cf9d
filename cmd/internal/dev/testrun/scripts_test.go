package main

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// fakeRepository returns a function that runs a shell command in a repository with the real
// .ci/full, and checks its exit status and output. The shards "one" and "two" print that they ran,
// and then evaluate the variable with their name.
func fakeRepository(t *testing.T) (expect func(command string, status int, pattern string)) {
	dir, home := t.TempDir(), t.TempDir()
	files := map[string]string{
		"full":         regexp.MustCompile(`\nshards=\([^)]*\)`).ReplaceAllString(script(t, "full"), "\nshards=(one two)"),
		"lib.sh":       script(t, "lib.sh"),
		"dependencies": "",
		"one":          `echo ran one; eval "$one"`,
		"two":          `echo ran two; eval "$two"`,
	}
	for name, code := range files {
		if err := os.WriteFile(filepath.Join(home, name), []byte("#!/usr/bin/env bash\n"+code), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	expect = func(command string, status int, pattern string) {
		t.Helper()
		cmd := exec.Command("bash", "-c", command)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "COFLUX_SANDBOX=offline"}
		out, _ := cmd.CombinedOutput()
		if got := cmd.ProcessState.ExitCode(); got != status || !regexp.MustCompile("(?s)"+pattern).Match(out) {
			t.Fatalf("%s: want status %d and %q, got status %d:\n%s", command, status, pattern, got, out)
		}
	}
	expect("cp -r ~ .ci && git init && git config user.name ci && git config user.email ci@localhost && git add . && git commit -m first", 0, "")
	return expect
}

func TestFullResumesOnTheSameCommit(t *testing.T) {
	heavy.Skip(t)
	expect := fakeRepository(t)
	expect("two=false .ci/full", 1, `ran one.*ran two.*passed \(1 of 2\): one\n  FAILED \(1 of 2\): two`)
	expect("one=false two='exit 77' .ci/full", exitIncomplete, `ran two.*skipped \(1 of 2\): two`)
	expect("one=false .ci/full", 0, `ran two.*passed \(2 of 2\)`)
	expect("one=false two=false .ci/full", 0, `passed \(2 of 2\): one two\n$`)
	expect("one='exit 77' .ci/full one", exitIncomplete, `passed \(2 of 2\)`)
	// The shard handles Ctrl-C, as go test does, and exits with an ordinary status.
	expect(`one='trap "exit 1" INT; kill -INT 0' setsid --wait env --default-signal=INT .ci/full one two`, 130, "ran one\n$")
	expect(".ci/full --status", 0, `passed \(2 of 2\)`)
	expect("one=false .ci/full one", 1, "ran one")
	expect(".ci/full --status", 0, `FAILED \(1 of 2\): one\n$`)
	expect("git commit -q --allow-empty -m second && .ci/full --status", 0, `not run \(2 of 2\)`)
}

func TestFullRecordsOnlyResultsOfTheCommit(t *testing.T) {
	heavy.Skip(t)
	expect := fakeRepository(t)
	expect("COFLUX_SIM_SEEDS=1 .ci/full", 0, `not recorded: COFLUX_SIM_SEEDS is set.*not run \(2 of 2\)`)
	expect("GOFLAGS=-skip=. .ci/full", 0, `not recorded: -skip in GOFLAGS.*not run \(2 of 2\)`)
	expect("one='touch new' two='rm new' .ci/full", 0, `not recorded: the working tree.*not run \(2 of 2\)`)
	expect("one='git commit --allow-empty -m second' .ci/full", 0, `not recorded: another commit.*not run \(2 of 2\)`)
	expect(".ci/full", 0, `passed \(2 of 2\)`)
	expect("touch new && one=false .ci/full", 1, "neither recorded nor reused.*ran one.*ran two")
}

func TestChangedSelectsShards(t *testing.T) {
	heavy.Skip(t)
	expect := fakeRepository(t)
	const list = " && .ci/full --changed --list"
	const commit = " && git add . && git commit -qm change"
	expect(`printf '*.md none\n.ci/* none\na/* one\na/b/* two\nb/* two\ngo.mod all\n' >.ci/changes`, 0, "")
	expect("mkdir -p a/b b && echo x >a/x"+commit+" && git rev-parse HEAD >.ci/baseline"+commit, 0, "")
	expect("touch a/notes.md && .ci/full --changed", 0, "^The changes need no shard.\n$")
	expect("touch a/new"+list, 0, "^one\n$")
	expect("touch a/b/new"+list+" && rm a/b/new", 0, "^one\ntwo\n$")
	expect("touch go.mod"+list+" && rm go.mod", 0, "^one\ntwo\n$")
	expect("touch other"+list+" && rm other", 0, "^other matches no row.*\none\ntwo\n$")
	expect("true"+commit+" && two=false .ci/full --changed", 0, `ran one.*passed \(1 of 1\): one`)
	expect("one=false .ci/full --changed", 0, `passed \(1 of 1\): one\n$`)

	// The upstream branch replaces the previous release, and its own later commits do not count.
	expect("git checkout -qb up && echo y >a/y"+commit+" && git checkout -q - && git branch -qu up", 0, "")
	expect("touch b/new"+commit+list, 0, "^two\n$")
	expect(".ci/full --list --changed $(<.ci/baseline)", 0, "^one\ntwo\n$")
	expect("git mv a/x b/x && .ci/full --changed HEAD --list", 0, "^one\ntwo\n$")
	expect(".ci/full --changed missing --list", 128, "missing")
}

func TestEveryFileSelectsShards(t *testing.T) {
	heavy.Skip(t)
	full := script(t, "full")
	known := strings.Fields(regexp.MustCompile(`\nshards=\(([^)]*)\)`).FindStringSubmatch(full)[1])
	var patterns, named []string
	for row := range strings.Lines(script(t, "changes")) {
		if fields := strings.Fields(row); len(fields) > 0 {
			patterns = append(patterns, fields[0])
			named = append(named, fields[1:]...)
		}
	}
	slices.Sort(named)
	want := slices.Sorted(slices.Values(append(known, "all", "none")))
	if named = slices.Compact(named); !slices.Equal(named, want) {
		t.Errorf(".ci/changes names the shards\n%v, want\n%v", named, want)
	}

	const findUnmatched = `
		declare -A used
		files=$(git ls-files) || exit
		while read -r file; do
			found=
			for pattern; do [[ $file != $pattern ]] || found=1 used[$pattern]=1; done
			[ -n "$found" ] || echo "$file has no row"
		done <<<"$files"
		for pattern; do [ -n "${used[$pattern]}" ] || echo "$pattern matches no file"; done`
	cmd := exec.Command("bash", append([]string{"-c", findUnmatched, "bash"}, patterns...)...)
	cmd.Dir = "../../../.."
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf(".ci/changes: %v\n%s", err, out)
	}
}

func TestOnlyOneScriptInstallsPackages(t *testing.T) {
	scripts, _ := fs.Glob(repository, ".ci/*")
	installs := regexp.MustCompile(`apt(-get)? +(install|update)|policy-rc\.d`)
	for _, file := range scripts {
		code, _ := fs.ReadFile(repository, file) // a directory has none
		if installs.Match(code) != (file == ".ci/dependencies") {
			t.Errorf("%s: system packages must be installed by .ci/dependencies, and only there", file)
		}
	}
}

func TestEndToEndTestsHaveBuildTag(t *testing.T) {
	files, _ := fs.Glob(repository, "cmd/internal/dev/e2e/*/*_test.go")
	if len(files) == 0 {
		t.Fatal("found no end-to-end tests")
	}
	for _, file := range files {
		if code, _ := fs.ReadFile(repository, file); !strings.HasPrefix(string(code), "//go:build e2e\n") {
			t.Errorf("%s must start with //go:build e2e", file)
		}
	}
}
