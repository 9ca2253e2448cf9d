package main

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// sample is a row of .ci/sample: an end-to-end test that .ci/run includes.
type sample struct {
	dir  string
	test string // its name, optionally followed by a slash and a pattern for each level of subtests
}

// readSample reads .ci/sample, and replaces $format with the number of the newest data format.
func readSample(repository fs.FS) (samples []sample, err error) {
	formats, formatsErr := readFields(repository, ".ci/formats", 1)
	lines, err := readFields(repository, ".ci/sample", 2)
	if err := errors.Join(formatsErr, err); err != nil {
		return nil, err
	}
	for _, fields := range lines {
		test := strings.ReplaceAll(fields[1], "$format", fmt.Sprint(len(formats)))
		samples = append(samples, sample{path.Join("cmd/internal/dev/e2e", fields[0]), test})
	}
	return samples, nil
}

// pattern returns the argument of -run that selects exactly this test.
func (s sample) pattern() string {
	return "^" + strings.ReplaceAll(s.test, "/", "$/^") + "$"
}

// sample runs the tests, and fails if a row selects nothing.
func (r *runner) sample(samples []sample, flags []string) error {
	var patterns, packages []string
	for _, s := range samples {
		patterns = append(patterns, s.pattern())
		if !slices.Contains(packages, "./"+s.dir) {
			packages = append(packages, "./"+s.dir)
		}
	}
	result, err := r.test(append([]string{"-count=1", "-timeout=30m", "-run", strings.Join(patterns, "|")}, flags...), packages)
	for _, test := range result.skipped {
		fmt.Fprintln(r.out, "skipped:", test)
	}
	for _, s := range samples {
		selected, compileErr := regexp.Compile("^" + s.test + "$")
		if err == nil && (compileErr != nil || !slices.ContainsFunc(result.finished, selected.MatchString)) {
			err = fmt.Errorf(".ci/sample: %s selects no test", s.test)
		}
	}
	return err
}
