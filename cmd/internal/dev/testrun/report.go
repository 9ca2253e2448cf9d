package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// event is a line that go test -json prints. See go doc cmd/test2json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
	FailedBuild                   string
}

// fatalOutput matches the failures that a retry could hide: a violated invariant, a data race or a
// panic, including one in a node log that a test printed.
var fatalOutput = regexp.MustCompile(regexp.QuoteMeta(faulttest.Marker) + `|(?m)^\s*(WARNING: DATA RACE|panic: |fatal error: )`)

// failure is a package that failed.
type failure struct {
	pkg   string
	tests []string // top-level tests; none if only TestMain failed
	fatal bool     // whether it must not be retried
}

// testOutput is what one test, or a package outside its tests, has printed.
type testOutput struct {
	text   strings.Builder
	action string // pass, fail or skip; empty if it has not finished
}

// outcome lists tests and subtests.
type outcome struct {
	finished []string // by name, whatever their result
	skipped  []string // each with its package and reason
}

// report is an io.Writer for the output of go test -json. Like go test without -v, it prints a line
// for each package, and the output of the tests that failed.
type report struct {
	outcome
	out       io.Writer
	partial   []byte                            // the start of the next line
	outputs   map[string]map[string]*testOutput // by unfinished package, and by test
	failures  []failure
	durations []string // of the packages, and of the tests that took at least a second
}

func newReport(out io.Writer) *report {
	return &report{out: out, outputs: map[string]map[string]*testOutput{}}
}

func (r *report) Write(data []byte) (int, error) {
	r.partial = append(r.partial, data...)
	for {
		line, rest, complete := bytes.Cut(r.partial, []byte("\n"))
		if !complete {
			return len(data), nil
		}
		r.partial = rest
		var e event
		if json.Unmarshal(line, &e) != nil {
			fmt.Fprintf(r.out, "%s\n", line)
		} else if e.Package == "" { // from the compiler or vet
			fmt.Fprint(r.out, e.Output)
		} else {
			r.add(e)
		}
	}
}

func (r *report) add(e event) {
	if r.outputs[e.Package] == nil {
		r.outputs[e.Package] = map[string]*testOutput{}
	}
	o := cmp.Or(r.outputs[e.Package][e.Test], &testOutput{})
	r.outputs[e.Package][e.Test] = o
	if !strings.HasPrefix(e.Output, "=== ") {
		o.text.WriteString(e.Output)
	}
	if e.Action != "pass" && e.Action != "fail" && e.Action != "skip" {
		return
	}
	o.action = e.Action
	if e.Elapsed >= 1 {
		r.durations = append(r.durations, fmt.Sprintf("%7.1fs  %s %s", e.Elapsed, e.Package, e.Test))
	}
	if e.Test == "" {
		r.finishPackage(e)
		return
	}
	r.finished = append(r.finished, e.Test)
	if e.Action == "skip" {
		reason, _, _ := strings.Cut(o.text.String(), "--- SKIP")
		r.skipped = append(r.skipped, fmt.Sprintf("%s %s: %s", e.Package, e.Test, lastLine(reason)))
	}
}

func (r *report) finishPackage(e event) {
	outputs := r.outputs[e.Package]
	delete(r.outputs, e.Package)
	summary := outputs[""].text.String()
	if e.Action == "pass" {
		fmt.Fprintln(r.out, lastLine(summary))
	}
	if e.Action != "fail" {
		return
	}
	f := failure{pkg: e.Package, fatal: e.FailedBuild != "" || fatalOutput.MatchString(summary)}
	delete(outputs, "")
	for _, name := range slices.Sorted(maps.Keys(outputs)) {
		// What parallel tests write to stderr may be attributed to one that passed.
		o := outputs[name]
		fatal, failed := fatalOutput.MatchString(o.text.String()), o.action == "fail" || o.action == ""
		if fatal || failed {
			fmt.Fprint(r.out, o.text.String())
		}
		if failed && !strings.Contains(name, "/") {
			f.tests = append(f.tests, name)
		}
		// If the process exited in the middle of a test, the remaining tests have not run.
		f.fatal = f.fatal || fatal || o.action == ""
	}
	fmt.Fprint(r.out, summary)
	r.failures = append(r.failures, f)
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return strings.TrimSpace(text[strings.LastIndex(text, "\n")+1:])
}
