package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// repository is a Git repository in a temporary directory.
type repository struct {
	t    *testing.T
	root string
}

// newRepository commits the files, and tags the commit as "base".
func newRepository(t *testing.T, files map[string]string) repository {
	r := repository{t, t.TempDir()}
	r.git("init")
	for name, text := range files {
		r.write(name, text)
	}
	r.commit()
	r.git("tag", "--no-sign", "base")
	return r
}

func (r repository) git(args ...string) {
	r.t.Helper()
	identity := []string{"-c", "user.name=test", "-c", "user.email=test@localhost"}
	if _, err := run(r.root, "git", append(identity, args...)...); err != nil {
		r.t.Fatal(err)
	}
}

func (r repository) commit() {
	r.git("add", ".")
	r.git("commit", "--allow-empty", "--no-gpg-sign", "--no-verify", "-m", "change")
}

func (r repository) write(name, text string) {
	r.t.Helper()
	file := filepath.Join(r.root, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		r.t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

func (r repository) expect(want ...finding) {
	r.t.Helper()
	got, err := check(r.root, "base")
	if err != nil || !slices.Equal(got, want) {
		r.t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

// goFile returns a file whose statements start on line 3.
func goFile(statements ...string) string {
	return "package p\nfunc f() {\n" + strings.Join(statements, "\n") + "\n}\n"
}

func TestGoSyntax(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	for statement, want := range map[string]string{
		"if err := g(); err != nil {}":       "",
		"if _, ok := m[k]; !ok {}":           "",
		"if e.n = g(); e.n > 0 {}":           "",
		"if v := g(); v.ok {}":               "",
		"if n++; n > 3 {}":                   "",
		"if e.n = r.n; r.n > 0 {}":           unrelatedInit,
		"if name := g(); r.name != nil {}":   unrelatedInit,
		"if g(); ok {}":                      unrelatedInit,
		"if a {} else if x := g(); ok {}":    unrelatedInit,
		"_ = a || (b && c) || (d || e)":      "",
		"_ = a && (b || c) && g(d || e)":     "",
		"_ = a && b || c":                    mixedOperators,
		"_ = g(a || b && c)":                 mixedOperators,
		"a, b = g()":                         "",
		"s[i], s[j] = s[j], s[i]":            "",
		"a, b = b, a+b":                      multipleAssign,
		"a, b := b, a":                       multipleAssign,
		"var a, b = 1, 2":                    multipleAssign,
		"for i, j := 0, 9; i < j; i += 2 {}": multipleAssign,
	} {
		repository{t, root}.write("a.go", goFile(statement))
		findings, err := checkGo(root, "a.go", nil)
		var expected []finding
		if want != "" {
			expected = []finding{{"a.go", 3, want}}
		}
		if err != nil || !slices.Equal(findings, expected) {
			t.Errorf("%s: got %v, %v, want %q", statement, findings, err, want)
		}
	}
}

func TestOnlyNewLinesCount(t *testing.T) {
	t.Parallel()
	r := newRepository(t, map[string]string{
		"old.go":     goFile("a, b = 1, 2", "c, d = 3, 4", "e, f = 5, 6"),
		"deleted.go": goFile("g, h = 7, 8"),
	})
	r.expect()

	// Later commits of the base do not count.
	r.git("checkout", "--detach")
	r.git("rm", "old.go")
	r.commit()
	r.git("tag", "--no-sign", "--force", "base")
	r.git("checkout", "-")
	r.expect()

	r.git("rm", "deleted.go")
	r.write("old.go", goFile("if ok {", "\ta, b = 1, 2", "}", "e, f = 5, 6"))
	r.write("moved/new.go", goFile("other.C, e.part.d = 3, 4", "\t\tg, h  = 7, 8"))
	r.write("cmd/internal/dev/e2e/testdata/formats/code/fixture.py", "a, b = 1, 2\n")
	r.expect()

	r.write("committed file.go", goFile("i, j = 1, 2"))
	r.commit()
	r.write("old.go", goFile("a, b = 1, 2", "e, f = 5, 60"))
	r.write("untracked_test.go", goFile("", "a, b = 1, 2")) // a copy is new
	r.expect(
		finding{"committed file.go", 3, multipleAssign},
		finding{"old.go", 4, multipleAssign},
		finding{"untracked_test.go", 4, multipleAssign},
	)

	if _, err := check(r.root, "missing"); err == nil {
		t.Error("the check passed without its base commit")
	}
}

func TestDensityWithRealTools(t *testing.T) {
	t.Parallel()
	for _, tool := range []string{"golines", "ruff"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s on PATH", tool)
		}
	}
	call := func(columns int) string { return "\tg(a, " + strings.Repeat("b", columns-len("....g(a, )")) + ")" }
	r := newRepository(t, map[string]string{"a.go": goFile(call(130)), "a.py": "x = a or b and c\nx, y = 1, 2\n"})
	r.write("a.go", goFile(call(130), call(120), call(121), "\t_ = \""+strings.Repeat("x", 130)+"\""))
	r.write("a.py", strings.Join([]string{
		"x = a or b and c",
		"x, y = 1, 2",
		"y = a or (b and c)",
		"y = a and b or c",
		"x, y = y, x",
		"x, y = pair",
		"pair = x, y",
		"x, y = y, x + y",
	}, "\n"))
	r.expect(finding{"a.go", 5, longLine}, finding{"a.py", 4, mixedOperators}, finding{"a.py", 8, multipleAssign})
}
