package contract

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

// Parts names the recordings of a baseline commit.
var Parts = []string{"commands", "node", "routes", "openapi", "python", "scenario"}

const (
	// Dir is the directory of the recordings, relative to the root of the repository.
	Dir = "cmd/internal/contract/testdata"
	// firstFrozen is the index of commit 9a33083f in .ci/baseline. Earlier commits already differed
	// from their successors. From that commit onward, behavior may change only to correct a wrong
	// result.
	firstFrozen = 2
	// correctionPrefix is the prefix of the comment above differences that correct a wrong result.
	correctionPrefix = "# Corrects a wrong result:"
)

// Lookup returns this build's properties of a recorded entry, and whether the entry still exists.
type Lookup func(name string) (Properties, bool)

// Baseline returns the abbreviated commits in .ci/baseline, oldest first. The commit at index i
// wrote data format i+1.
func Baseline(repository fs.FS) ([]string, error) {
	text, err := fs.ReadFile(repository, ".ci/baseline")
	if err != nil {
		return nil, err
	}
	commits := strings.Fields(string(text))
	if len(commits) <= firstFrozen {
		return nil, errors.New(".ci/baseline is missing a commit: commits may only be appended")
	}
	for i, commit := range commits {
		commits[i] = fmt.Sprintf("%.8s", commit)
	}
	return commits, nil
}

// Check compares one part of every baseline commit's recording with this build. It returns an
// error for each difference that is not listed, and for each listed one that no longer occurs. An
// error names the newest commit that has the recorded line.
func Check(repository fs.FS, part string, current Lookup) error {
	commits, err := Baseline(repository)
	if err != nil {
		return err
	}
	known, err := knownDifferences(repository, commits)
	if err != nil {
		return err
	}
	var errs []error
	for _, commit := range commits {
		recorded, err := readRecording(repository, commit, part)
		isCoveredByLater := errors.Is(err, fs.ErrNotExist) && commit != commits[len(commits)-1]
		if err != nil && !isCoveredByLater {
			return fmt.Errorf("read the %s recording of %s (node/docs/development/recipes.md explains how to create it): %w", part, commit, err)
		}
		found, listed := differences(part, recorded, current), known[source{commit, part}]
		for _, d := range found {
			if !slices.Contains(listed, d) {
				errs = append(errs, fmt.Errorf("breaks compatibility with %s | %s | %s", commit, part, d))
			}
		}
		for _, d := range listed {
			if !slices.Contains(found, d) {
				errs = append(errs, fmt.Errorf("listed in %s/differences.txt but does not occur: %s | %s | %s", Dir, commit, part, d))
			}
		}
	}
	if errs != nil {
		errs = append(errs, errors.New(`restore the old behavior, and add a new option if you need another: see "Compatibility" in node/docs/development/recipes.md`))
	}
	return errors.Join(errs...)
}

func readRecording(repository fs.FS, commit, part string) (Transcript, error) {
	text, err := fs.ReadFile(repository, path.Join(Dir, commit, part+".txt"))
	if err != nil {
		return nil, err
	}
	return Parse(string(text))
}

// differences describes each recorded entry or property that this build does not reproduce.
func differences(part string, recorded Transcript, current Lookup) (found []string) {
	for _, e := range recorded {
		properties, ok := current(e.Name)
		if !ok {
			found = append(found, e.Name+" | gone")
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(e.Properties)) {
			actual, ok := properties[key]
			if !ok {
				actual = "gone"
			}
			if actual != e.Properties[key] && !(ok && part == "openapi" && keepsTypes(e.Properties[key], actual)) {
				found = append(found, fmt.Sprintf("%s | %s: %s -> %s", e.Name, key, e.Properties[key], actual))
			}
		}
	}
	return found
}

// source identifies a recording.
type source struct{ commit, part string }

// knownDifferences reads differences.txt: paragraphs of a comment that gives the reason, followed
// by lines of the form "COMMIT... | PART | DIFFERENCE".
func knownDifferences(repository fs.FS, commits []string) (map[source][]string, error) {
	text, err := fs.ReadFile(repository, path.Join(Dir, "differences.txt"))
	if err != nil {
		return nil, err
	}
	known := map[source][]string{}
	for paragraph := range strings.SplitSeq(string(text), "\n\n") {
		for line := range strings.SplitSeq(paragraph, "\n") {
			if line == "" || line[0] == '#' {
				continue
			}
			columns := strings.SplitN(line, " | ", 3)
			if len(columns) < 3 || !slices.Contains(Parts, columns[1]) || paragraph[0] != '#' {
				return nil, fmt.Errorf("differences.txt: %q is not COMMIT... | PART | DIFFERENCE below a comment", line)
			}
			for commit := range strings.FieldsSeq(columns[0]) {
				switch i := slices.Index(commits, commit); {
				case i < 0:
					return nil, fmt.Errorf("differences.txt: %s is not in .ci/baseline", commit)
				case i >= firstFrozen && !strings.HasPrefix(paragraph, correctionPrefix):
					return nil, fmt.Errorf("differences.txt: %q: the behavior of %s must be preserved, unless the comment starts with %q", line, commit, correctionPrefix)
				}
				s := source{commit, columns[1]}
				known[s] = append(known[s], columns[2])
			}
		}
	}
	return known, nil
}
