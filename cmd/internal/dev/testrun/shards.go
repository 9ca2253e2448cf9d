package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// errIncomplete means that nothing failed, but some tests could not run on this machine.
var errIncomplete = errors.New("these tests were skipped")

// row assigns tests to a shard. .ci/shards describes the columns.
type row struct{ shard, dirs, tests string }

// pytest in place of a pattern marks a row for Python tests.
const pytest = "pytest"

// covers reports whether the row applies to a directory.
func (r row) covers(dir string) bool {
	for pattern := range strings.SplitSeq(r.dirs, ",") {
		parent, recursive := strings.CutSuffix(pattern, "...")
		if matched, _ := path.Match(pattern, dir); matched || recursive && strings.HasPrefix(dir+"/", parent) {
			return true
		}
	}
	return false
}

// table is the content of .ci/shards, and the Go tests that it divides.
type table struct {
	rows  []row
	tests map[string][]string // by directory
}

// owner returns the index of the first row that matches a Go test, or -1.
func (t table) owner(dir, test string) int {
	return slices.IndexFunc(t.rows, func(r row) bool {
		return r.tests != pytest && r.covers(dir) && regexp.MustCompile(r.tests).MatchString(test)
	})
}

var testFunc = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)

func readTable(repository fs.FS) (table, error) {
	t := table{tests: map[string][]string{}}
	lines, err := readFields(repository, ".ci/shards", 3)
	if err != nil {
		return t, err
	}
	for _, fields := range lines {
		if _, err := regexp.Compile(fields[2]); err != nil {
			return t, fmt.Errorf(".ci/shards: %w", err)
		}
		t.rows = append(t.rows, row{fields[0], fields[1], fields[2]})
	}
	return t, walkFiles(repository, "*_test.go", func(file string) error {
		source, err := fs.ReadFile(repository, file)
		for _, match := range testFunc.FindAllSubmatch(source, -1) {
			if name := string(match[1]); name != "TestMain" {
				t.tests[path.Dir(file)] = append(t.tests[path.Dir(file)], name)
			}
		}
		return err
	})
}

// walkFiles visits the files whose names match a pattern, outside the directories that go ignores.
func walkFiles(repository fs.FS, pattern string, visit func(file string) error) error {
	return fs.WalkDir(repository, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name := entry.Name(); entry.IsDir() && file != "." && (name[0] == '.' || name == "testdata") {
			return fs.SkipDir
		}
		if matched, _ := path.Match(pattern, entry.Name()); matched {
			return visit(file)
		}
		return nil
	})
}

// readFields returns the fields of each line of a file, without comments and empty lines.
func readFields(repository fs.FS, file string, columns int) (lines [][]string, err error) {
	data, err := fs.ReadFile(repository, file)
	for i, line := range strings.Split(string(data), "\n") {
		line, _, _ = strings.Cut(line, "#")
		if fields := strings.Fields(line); len(fields) == columns {
			lines = append(lines, fields)
		} else if len(fields) > 0 {
			return nil, fmt.Errorf("%s:%d: found %d columns, want %d", file, i+1, len(fields), columns)
		}
	}
	return lines, err
}

// shard runs the Go tests of a shard, one package at a time. No other shard runs them, so a skipped
// test makes the shard incomplete.
func (r *runner) shard(t table, name string, flags []string) error {
	var skipped []string
	var failures []error
	found := false
	for _, dir := range slices.Sorted(maps.Keys(t.tests)) {
		own := slices.DeleteFunc(slices.Clone(t.tests[dir]), func(test string) bool {
			i := t.owner(dir, test)
			return i < 0 || t.rows[i].shard != name
		})
		if len(own) == 0 {
			continue
		}
		found = true
		selection := []string{"-count=1", "-timeout=1h", "-run", "^(" + strings.Join(own, "|") + ")$"}
		result, err := r.test(append(selection, flags...), []string{"./" + dir})
		if skipped = append(skipped, result.skipped...); err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", dir, err))
		}
	}
	switch {
	case !found:
		return fmt.Errorf(".ci/shards assigns no Go test to %s", name)
	case len(failures) == 0 && len(skipped) > 0:
		return fmt.Errorf("%w:\n%s", errIncomplete, strings.Join(skipped, "\n"))
	}
	return errors.Join(failures...)
}
