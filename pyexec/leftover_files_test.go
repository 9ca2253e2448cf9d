package pyexec

import (
	"slices"
	"strings"
	"testing"
)

// Files that an execution writes to its working directory are deleted when it ends. Its log reports
// this before the result.
func TestLeftoverFiles(t *testing.T) { forEachMode(t, leftoverFilesAreReported) }

func leftoverFilesAreReported(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, setMode)
	for _, c := range []struct {
		target string
		args   []any
		want   string // "" = nothing is logged
	}{
		{"noop", nil, ""},
		{"write_files", []any{[]string{}, "return"}, ""},
		{"write_files", []any{[]string{"out.csv"}, "return"},
			`4 out.csv (2.0KiB) was written to this execution's working directory, which is deleted when the execution ends. To keep the file, return coflux.asset("out.csv") or write to an absolute path.`},
		{"write_files", []any{[]string{"a", "b/c", "d", "e", "f"}, "raise"},
			`4 5 files (9.8KiB) were written to this execution's working directory, which is deleted when the execution ends: a, b/c, d and 2 more. To keep files, return coflux.asset() or write to absolute paths.`},
		{"write_files", []any{[]string{"__pycache__/x", ".cache/y", "z.pyc"}, "return"}, ""},
		{"write_files", []any{[]string{"x"}, "exit"}, `4 x (2.0KiB) was written`},
		{"write_files", []any{[]string{"x"}, "thread"}, `4 x (2.0KiB) was written`},
		{"write_files", []any{[]string{"x", "y"}, "upload"}, `2 y (2.0KiB) was written`},
		{"write_files", []any{[]string{"x"}, "upload"}, ""},
		{"write_files", []any{[]string{"x"}, "download"}, ""},
		{"write_files", []any{[]string{"x"}, "remove"}, ""},
	} {
		h := e.run(c.target, c.args...)
		warnings := slices.DeleteFunc(slices.Clone(h.logs), func(line string) bool { return !strings.Contains(line, "working directory") })
		switch {
		case h.endState != "terminated":
			t.Errorf("%v: %s", c.args, h.summary())
		case c.want == "" && len(warnings) > 0, c.want != "" && (len(warnings) != 1 || !strings.HasPrefix(warnings[0], c.want)):
			t.Errorf("%v: %q %s", c.args, warnings, h.summary())
		}
	}
}

// Lookups of relative paths find nothing instead of failing. If the path exists in the project, the
// log reports its location.
func TestRelativePathWarnings(t *testing.T) { forEachMode(t, relativePathMissesAreReported) }

func relativePathMissesAreReported(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, setMode)
	for _, c := range []struct{ path, op, want string }{
		{"basic.py", "exists", "nothing at basic.py"},
		{"basic.py", "is_file", "nothing at basic.py"},
		{"basic.py", "access", "nothing at basic.py"},
		{"basic.py", "literal", "nothing at basic.py"},
		{"basic.py", "open", "nothing at basic.py"},
		{"../mods", "glob", "nothing at ../mods"},
		{"mods", "path", "nothing at mods"},
		{"mods", "rglob", "nothing at mods"},
		{"mods", "walk", "nothing at mods"},
		{"mods", "make", ""},
		{"basic.py", "raise", "The file is at"},
		{"nowhere", "exists", ""},
		{"/nowhere", "glob", ""},
	} {
		h := e.run("look_up_path", c.path, c.op)
		warnings := slices.DeleteFunc(slices.Clone(h.logs), func(line string) bool {
			return !strings.Contains(line, "found nothing") && !strings.Contains(line, "Relative paths")
		})
		if h.endState != "terminated" || (h.res.Error != nil) != (c.op == "raise") || (c.want == "") != (len(warnings) == 0) || !strings.Contains(strings.Join(warnings, ""), c.want) {
			t.Errorf("%s %s: %q %s", c.op, c.path, warnings, h.summary())
		}
	}
}
