package layers

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// testFile matches the paths of tests, their harnesses and their data.
var testFile = regexp.MustCompile(`_test\.go$|(^|/)(testdata|tests|testkit|e2e)/|(^|/)(test_\w+|conftest)\.py$`)

// systemPath matches the ways in which a fixture can point at the files of the machine.
var systemPath = regexp.MustCompile(strings.Join([]string{
	// A system directory, also after "..", in a URL, or with escaped slashes.
	`(?:^|[\s"'\x60=(>]|\.\.|file://)(?:/|%2[fF])(?:etc|root|boot|var/(?:lib|log|spool))\b[\w./-]*`,
	`/\.(?:ssh|bashrc|profile)\b`,
	// A link to an absolute path.
	`(?:\b(?:[sS]ym)?[lL]ink(?:_to)?\((?:"\w+", )?|[lL]inkname ?[:=] ?)["']/[\w./-]*`,
	`(?:"-> |^symlink \S+ -> |\bln -sf? )/[\w./-]*`,
	// A shared directory as the place to write to.
	`[cC]hdir\(["']/(?:tmp)?["']|file:///tmp\b`,
}, "|"))

// harmlessPaths may appear in any test.
var harmlessPaths = []string{
	"/nonexistent",
	"/dev/full",             // stores nothing
	"/etc/coflux/node.toml", // in the text of the generated reference
}

// findSystemPath returns the first reference to a system file in a line, or "".
func findSystemPath(line string) string {
	if !strings.ContainsAny(line, "/%") {
		return "" // much faster than the expression
	}
	for _, match := range systemPath.FindAllString(line, -1) {
		if !slices.ContainsFunc(harmlessPaths, func(path string) bool { return strings.Contains(match, path) }) {
			return match
		}
	}
	return ""
}

// If the guard under test is broken, as in a mutation test, the code reads, overwrites or removes
// whatever the fixture points at.
func TestFixturesNameNoSystemFiles(t *testing.T) {
	t.Parallel()
	repository := os.DirFS("../../../..")
	checked := 0
	err := fs.WalkDir(repository, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (d.Name()[0] == '.' || slices.Contains([]string{"__pycache__", "site-packages", "node_modules"}, d.Name())):
			return fs.SkipDir
		case d.IsDir() || !testFile.MatchString(name) || name == "cmd/internal/dev/layers/fixtures_test.go":
			return nil
		case !d.Type().IsRegular():
			t.Errorf("%s is not a regular file: let the test create it in a temporary directory", name)
			return nil
		}
		content, err := fs.ReadFile(repository, name)
		if err != nil || slices.Contains(content, 0) { // a binary file
			return err
		}
		checked++
		for i, line := range strings.Split(string(content), "\n") {
			if match := findSystemPath(line); match != "" {
				t.Errorf("%s:%d: %s: use a file that the test creates, or a path below /nonexistent", name, i+1, match)
			}
		}
		return nil
	})
	if err != nil || checked == 0 {
		t.Errorf("checked %d files: %v", checked, err)
	}
}

func TestFindSystemPath(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]bool{
		`open("/etc/example")`:               true,
		`"../../etc/example"`:                true,
		`GET /blobs/..%2f..%2fetc%2fexample`: true,
		`{"$ref":"file:///var/lib/example"}`: true,
		`cat ~/.ssh/example`:                 true,
		`os.symlink("/tmp", work)`:           true,
		`tar.Header{Linkname: "/usr/bin/x"}`: true,
		`symlink in/link -> /usr`:            true,
		`os.chdir("/")`:                      true,
		`os.Symlink("/nonexistent/a", link)`: false,
		`os.Symlink(outside, link)`:          false,
		`submit flows/root`:                  false,
		`exec.Command("/bin/sleep", "1000")`: false,
	} {
		if got := findSystemPath(line); (got != "") != want {
			t.Errorf("%s: found %q, want a match: %t", line, got, want)
		}
	}
}
