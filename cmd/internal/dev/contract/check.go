package contract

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

// Parts names the recordings of a release.
var Parts = []string{"commands", "node", "routes", "openapi", "python", "scenario"}

const (
	// Dir is the directory of the recordings, relative to the root of the repository.
	Dir = "cmd/internal/dev/contract/testdata"
	// breaksFile lists the allowed differences.
	breaksFile = Dir + "/breaks.txt"
)

// upgradeStep matches the start of a paragraph in breaksFile.
var upgradeStep = regexp.MustCompile(`^# Upgrade step: \S`)

// Lookup returns this build's properties of a recorded entry, and whether the entry still exists.
type Lookup func(name string) (Properties, bool)

// PreviousRelease returns the abbreviated commit in .ci/baseline.
func PreviousRelease(repository fs.FS) (string, error) {
	text, err := fs.ReadFile(repository, ".ci/baseline")
	return fmt.Sprintf("%.8s", strings.TrimSpace(string(text))), err
}

// Check compares one part of the previous release's recording with this build. It returns an error
// for each difference that is not listed, and for each listed one that no longer occurs.
func Check(repository fs.FS, part string, current Lookup) error {
	commit, err := PreviousRelease(repository)
	if err != nil {
		return err
	}
	listed, err := listedBreaks(repository)
	if err != nil {
		return err
	}
	recorded, err := readRecording(repository, commit, part)
	if err != nil {
		return fmt.Errorf("read the %s recording (see node/docs/development/releasing.md): %w", part, err)
	}
	var errs []error
	found := differences(part, recorded, current)
	for _, d := range found {
		if !slices.Contains(listed[part], d) {
			errs = append(errs, fmt.Errorf("%s | %s", part, d))
		}
	}
	if errs != nil {
		const remedy = "these differ from %s: restore the old behavior, or list them in %s with an upgrade step"
		errs = append(errs, fmt.Errorf(remedy, commit, breaksFile))
	}
	for _, d := range listed[part] {
		if !slices.Contains(found, d) {
			errs = append(errs, fmt.Errorf("listed in %s but does not occur: %s | %s", breaksFile, part, d))
		}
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

// listedBreaks returns the differences in breaksFile, by part.
func listedBreaks(repository fs.FS) (map[string][]string, error) {
	text, err := fs.ReadFile(repository, breaksFile)
	if err != nil {
		return nil, err
	}
	listed := map[string][]string{}
	for paragraph := range strings.SplitSeq(string(text), "\n\n") {
		for line := range strings.SplitSeq(paragraph, "\n") {
			if line == "" || line[0] == '#' {
				continue
			}
			part, difference, _ := strings.Cut(line, " | ")
			if !slices.Contains(Parts, part) {
				return nil, fmt.Errorf("%s: %q is not PART | DIFFERENCE", breaksFile, line)
			}
			if !upgradeStep.MatchString(paragraph) {
				return nil, fmt.Errorf(`%s: the paragraph of %q must start with "# Upgrade step:"`, breaksFile, line)
			}
			listed[part] = append(listed[part], difference)
		}
	}
	return listed, nil
}
