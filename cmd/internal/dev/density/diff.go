package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// checkedFiles are Git pathspecs. Recordings and stored data depend on the text of the excluded files.
var checkedFiles = []string{
	"--", "*.go", "*.py", ":!cmd/internal/dev/e2e/testdata/contract", ":!cmd/internal/dev/e2e/testdata/formats/code",
}

// lines holds the text of some lines of a file, by line number.
type lines map[int]string

type addedLine struct {
	file   string
	number int
	text   string
}

// newLines returns the lines that the working tree has gained since it branched from base, by file.
// A line has only moved if one with the same movedForm was removed from any file.
func newLines(root, base string) (map[string]lines, error) {
	diff := []string{"-c", "core.quotePath=false", "diff", "--unified=0", "--inter-hunk-context=0"}
	format := []string{"--no-renames", "--no-prefix", "--no-color", "--no-ext-diff", "--merge-base", base}
	patch, err := run(root, "git", slices.Concat(diff, format, checkedFiles)...)
	if err != nil {
		return nil, fmt.Errorf("compare with %s, which needs the full Git history: %w", base, err)
	}
	added, removed := parsePatch(patch)
	untracked, err := untrackedLines(root)
	if err != nil {
		return nil, err
	}
	files := map[string]lines{}
	for _, line := range append(added, untracked...) {
		if text := movedForm(line.text); removed[text] > 0 {
			removed[text]--
			continue
		}
		if files[line.file] == nil {
			files[line.file] = lines{}
		}
		files[line.file][line.number] = line.text
	}
	return files, nil
}

var qualifier = regexp.MustCompile(`\b[A-Za-z_]\w*\.`)

// movedForm returns what stays the same when a line, or a name in it, moves to another package or type. Such a
// name gets another qualifier, and may become exported.
func movedForm(line string) string {
	unqualified := qualifier.ReplaceAllString(line, "")
	return strings.ToLower(withoutSpaces(unqualified))
}

var hunkHeader = regexp.MustCompile(`^@@ -\S+ \+(\d+)`)

// parsePatch returns the added lines of a patch without context, and counts the removed ones by text.
func parsePatch(patch string) (added []addedLine, removed map[string]int) {
	removed = map[string]int{}
	var file string
	var number int
	inHunk := false
	for line := range strings.SplitSeq(patch, "\n") {
		switch header := hunkHeader.FindStringSubmatch(line); {
		case header != nil:
			number, _ = strconv.Atoi(header[1])
			inHunk = true
		case strings.HasPrefix(line, "diff "):
			inHunk = false
		case !inHunk && strings.HasPrefix(line, "+++ "):
			file = strings.TrimSuffix(line[len("+++ "):], "\t")
		case inHunk && strings.HasPrefix(line, "+"):
			added = append(added, addedLine{file, number, line[1:]})
			number++
		case inHunk && strings.HasPrefix(line, "-"):
			removed[movedForm(line[1:])]++
		}
	}
	return added, removed
}

func untrackedLines(root string) ([]addedLine, error) {
	list := []string{"ls-files", "-z", "--others", "--exclude-standard"}
	names, err := run(root, "git", append(list, checkedFiles...)...)
	if err != nil {
		return nil, err
	}
	var added []addedLine
	for file := range strings.FieldsFuncSeq(names, func(r rune) bool { return r == 0 }) {
		source, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			return nil, err
		}
		for i, text := range strings.Split(string(source), "\n") {
			added = append(added, addedLine{file, i + 1, text})
		}
	}
	return added, nil
}
