package main

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var repository = os.DirFS("../../../..")

// script returns a file in .ci without its comments.
func script(t *testing.T, name string) string {
	t.Helper()
	data, err := fs.ReadFile(repository, ".ci/"+name)
	if err != nil {
		t.Error(err)
	}
	return regexp.MustCompile(`(?m)^\s*#.*`).ReplaceAllString(string(data), "")
}

func mustReadTable(t *testing.T, files fs.FS) table {
	t.Helper()
	table, err := readTable(files)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestEveryTestBelongsToAShard(t *testing.T) {
	table := mustReadTable(t, repository)
	used := map[int]bool{}
	for dir, tests := range table.tests {
		for _, test := range tests {
			i := table.owner(dir, test)
			if used[i] = true; i < 0 {
				t.Errorf("%s %s belongs to no shard: add a row to .ci/shards", dir, test)
			}
		}
	}
	err := walkFiles(repository, "*test*.py", func(file string) error {
		if strings.HasSuffix(file, "_test.py") {
			t.Errorf("%s may never run: name it test_*.py", file)
		}
		if !strings.HasPrefix(path.Base(file), "test_") {
			return nil
		}
		i := slices.IndexFunc(table.rows, func(r row) bool { return r.tests == pytest && r.covers(path.Dir(file)) })
		if used[i] = true; i < 0 && path.Dir(file) != "pyexec/sdk/tests" { // TestPackage runs those
			t.Errorf("%s belongs to no shard: pass its directory to pytest in a shard's script, such as .ci/pytest, and add it to that shard's row in .ci/shards", file)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range table.rows {
		if !used[i] {
			t.Errorf(".ci/shards: the row %v matches no test", r)
		}
	}
}

// A row is only a claim: the shard must exist, and must run what the row assigns to it.
func TestEveryShardRuns(t *testing.T) {
	full := script(t, "full")
	shards := strings.Fields(regexp.MustCompile(`\nshards=\(([^)]*)\)`).FindStringSubmatch(full)[1])
	code := map[string]string{}
	for _, name := range shards {
		function := regexp.MustCompile(`(?s)\nshard_` + name + `\(\) \{( .*?|\n.*?\n)\}\n`).FindString(full)
		if code[name] = function; function == "" {
			code[name] = script(t, name)
		}
	}
	code["libraries"] += script(t, "lib.sh") // .ci/run shares it
	for _, r := range mustReadTable(t, repository).rows {
		wants := []string{"go_shard " + r.shard}
		switch {
		case r.shard == "none":
			continue
		case r.shard == "cgroups": // it runs the tests in a virtual machine
			wants = []string{".ci/shards"}
		case r.tests == pytest:
			wants = strings.Split(strings.ReplaceAll(r.dirs, "/...", ""), ",")
		}
		for _, want := range wants {
			if !strings.Contains(code[r.shard], want) {
				t.Errorf("the shard %s is not in .ci/full, or its function there or its script .ci/%[1]s does not contain %q", r.shard, want)
			}
		}
	}
	scripts, _ := fs.Glob(repository, ".ci/*")
	for _, file := range scripts {
		name := path.Base(file)
		data, _ := fs.ReadFile(repository, file)
		isEntryPoint := name == "run" || name == "seeds" || name == "modules" // e2e.MainInSandbox runs the last
		if strings.HasPrefix(string(data), "#!") && !isEntryPoint && code[name] == "" && !strings.Contains(script(t, "run")+script(t, "lint")+full, file) {
			t.Errorf("nothing runs %s: make it a shard in .ci/full", file)
		}
	}
}

func TestSampleCoversEveryPackage(t *testing.T) {
	samples, err := readSample(repository)
	if err != nil {
		t.Fatal(err)
	}
	tests := mustReadTable(t, repository).tests
	for _, s := range samples {
		if name, _, _ := strings.Cut(s.test, "/"); !slices.Contains(tests[s.dir], name) {
			t.Errorf(".ci/sample: %s has no %s", s.dir, name)
		}
	}
	for dir := range tests {
		if strings.HasPrefix(dir, "cmd/internal/dev/e2e/") &&
			!slices.ContainsFunc(samples, func(s sample) bool { return s.dir == dir }) {
			t.Errorf(".ci/sample has no test from %s", dir)
		}
	}
}

func TestShardRunsItsOwnTestsCompletely(t *testing.T) {
	table := mustReadTable(t, fstest.MapFS{
		".ci/shards":           {Data: []byte("special a/... Real # needs a server\nrest ... .\n")},
		"a/a_test.go":          {Data: []byte("func TestMain(\nfunc TestReal(\nfunc TestOne(\nfunc FuzzTwo(")},
		"a/testdata/x_test.go": {Data: []byte("func TestIgnored(")},
		"ab/b_test.go":         {Data: []byte("func TestReal(")},
	})
	r, out := replay(t, "")
	const flags = "go test -count=1 -timeout=1h -run "
	if err := r.shard(table, "rest", nil); err != nil || out.String() != flags+"^(TestOne|FuzzTwo)$ ./a\n"+flags+"^(TestReal)$ ./ab\n" {
		t.Errorf("%v\n%s", err, out)
	}
	r, _ = replay(t, result("a", "TestReal/x", "skip", "    a_test.go:1: no server\n--- SKIP: TestReal/x\n"))
	if err := r.shard(table, "special", nil); !errors.Is(err, errIncomplete) || !strings.Contains(err.Error(), "a TestReal/x: a_test.go:1: no server") {
		t.Errorf("with a skipped test: %v", err)
	}
	if err := r.shard(table, "misspelled", nil); err == nil {
		t.Error("a shard without tests passed")
	}
}

func TestSampleMustSelectTests(t *testing.T) {
	samples, err := readSample(fstest.MapFS{
		".ci/formats": {Data: []byte("1111111111\n2222222222\n")},
		".ci/sample":  {Data: []byte("compat TestA/22222222\ncompat TestB/$format\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	first := result("compat", "TestA/22222222", "pass", "") + result("compat", "TestB", "pass", "")
	r, out := replay(t, first+result("compat", "TestB/2", "pass", ""))
	if err := r.sample(
		samples,
		nil,
	); err != nil ||
		!strings.Contains(out.String(), "-run ^TestA$/^22222222$|^TestB$/^2$ ./cmd/internal/dev/e2e/compat\n") {
		t.Errorf("%v\n%s", err, out)
	}
	r, _ = replay(t, first)
	if err := r.sample(samples, nil); err == nil || !strings.Contains(err.Error(), "TestB/2 selects no test") {
		t.Errorf("without the subtest: %v", err)
	}
}
