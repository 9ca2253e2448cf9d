// Density rejects dense code in the Go and Python lines that are new since a commit. CONTRIBUTING.md
// lists the rules. Run it through .ci/density, which puts golines and ruff on PATH.
//
//	density COMMIT
package main

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const (
	longLine       = "this line has more than 120 columns: break it"
	unrelatedInit  = "the condition does not use the init statement: move that to its own line"
	mixedOperators = "AND is mixed with OR: add parentheses, or name a part"
	multipleAssign = "several values are assigned at once: assign each on its own line"
)

// finding is a violation of a rule.
type finding struct {
	file    string
	line    int
	message string
}

func (f finding) String() string { return fmt.Sprintf("%s:%d: %s", f.file, f.line, f.message) }

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: density COMMIT")
		os.Exit(2)
	}
	findings, err := check(".", os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	for _, f := range findings {
		fmt.Println(f)
	}
	if len(findings) > 0 {
		os.Exit(1)
	}
}

// check returns the findings in the lines of a working tree that are new since the commit base.
func check(root, base string) ([]finding, error) {
	added, err := newLines(root, base)
	if err != nil {
		return nil, err
	}
	var findings []finding
	var pythonFiles []string
	for _, file := range slices.Sorted(maps.Keys(added)) {
		if filepath.Ext(file) == ".py" {
			pythonFiles = append(pythonFiles, file)
			continue
		}
		found, err := checkGo(root, file, added[file])
		if err != nil {
			return nil, err
		}
		findings = append(findings, found...)
	}
	found, err := checkPython(root, pythonFiles)
	if err != nil {
		return nil, err
	}
	findings = slices.DeleteFunc(append(findings, found...), func(f finding) bool {
		_, isNew := added[f.file][f.line]
		return !isNew
	})
	slices.SortFunc(findings, func(a, b finding) int {
		return cmp.Or(cmp.Compare(a.file, b.file), cmp.Compare(a.line, b.line), cmp.Compare(a.message, b.message))
	})
	return slices.Compact(findings), nil
}

// run runs a program in dir, and returns its output.
func run(dir, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("run %s: %w\n%s", program, err, &stderr)
	}
	return string(out), nil
}

// withoutSpaces returns a line without its indentation and alignment.
func withoutSpaces(line string) string { return strings.Join(strings.Fields(line), "") }
