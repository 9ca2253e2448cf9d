package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
)

// maxRetries is how many tests may need a retry in one run of .ci/run.
const maxRetries = 3

// runner runs tests. It retries a failed test once, because real processes are sensitive to machine
// load.
type runner struct {
	out       io.Writer
	goTest    func(events io.Writer, args []string) error
	retries   retryLog
	durations string // a file, or "" for none
}

// test runs go test, and returns the outcome of both attempts.
func (r *runner) test(flags, packages []string) (outcome, error) {
	first, err := r.attempt(slices.Concat(flags, packages))
	all := first.outcome
	if len(first.failures) == 0 || slices.ContainsFunc(first.failures, func(f failure) bool { return f.fatal }) {
		return all, err
	}
	for _, f := range first.failures {
		names, args := []string{f.pkg}, append(slices.Clone(flags), "-count=1")
		if len(f.tests) > 0 {
			names, args = f.tests, append(args, "-run", narrow(runFlag(flags), f.tests))
		}
		if err := r.recordRetry(names); err != nil {
			return all, err
		}
		second, err := r.attempt(append(args, f.pkg))
		all = outcome{slices.Concat(all.finished, second.finished), slices.Concat(all.skipped, second.skipped)}
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

func (r *runner) attempt(args []string) (*report, error) {
	result := newReport(r.out)
	err := r.goTest(result, args)
	if err != nil {
		err = fmt.Errorf("go test failed: %w", err)
	}
	if r.durations != "" {
		err = errors.Join(err, appendLines(r.durations, result.durations))
	}
	return result, err
}

// check runs something other than go test under the same policy.
func (r *runner) check(name string, run func() error) error {
	if run() == nil {
		return nil
	}
	if err := r.recordRetry([]string{name}); err != nil {
		return err
	}
	return run()
}

func (r *runner) recordRetry(names []string) error {
	fmt.Fprintln(r.out, "-- failed, retrying once:", strings.Join(names, " "))
	all, err := r.retries.add(names)
	if err == nil && len(all) > maxRetries {
		err = fmt.Errorf("more than %d tests failed: %s", maxRetries, strings.Join(all, " "))
	}
	return err
}

// runFlag returns the value of the flag -run, or "" if there is none.
func runFlag(flags []string) string {
	if i := slices.Index(flags, "-run"); i >= 0 && i+1 < len(flags) {
		return flags[i+1]
	}
	return ""
}

// narrow returns a pattern for the given top-level tests. It keeps the alternatives of the form
// ^TestName$/SUBTESTS in pattern, so that the retry of a sample does not run a whole matrix.
func narrow(pattern string, tests []string) string {
	var alternatives []string
	for _, name := range tests {
		whole, count := "^"+name+"$", len(alternatives)
		for _, rest := range strings.Split("|"+pattern, "|^")[1:] {
			if strings.HasPrefix("^"+rest, whole+"/") {
				alternatives = append(alternatives, "^"+rest)
			}
		}
		if len(alternatives) == count {
			alternatives = append(alternatives, whole)
		}
	}
	return strings.Join(alternatives, "|")
}

// retryLog is the file that lists the retries of all runs on this machine.
type retryLog struct{ path, run string }

// add logs retries, and returns all retries of this run.
func (l retryLog) add(names []string) (all []string, err error) {
	data, err := os.ReadFile(l.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for line := range strings.Lines(string(data)) {
		if name, ok := strings.CutPrefix(line, l.run+" "); ok {
			all = append(all, strings.TrimSpace(name))
		}
	}
	var lines []string
	for _, name := range names {
		lines = append(lines, l.run+" "+name)
	}
	return append(all, names...), appendLines(l.path, lines)
}

func appendLines(path string, lines []string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	for _, line := range lines {
		if err == nil {
			_, err = fmt.Fprintln(f, line)
		}
	}
	return errors.Join(err, f.Close())
}
