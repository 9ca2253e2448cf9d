package mutation

import (
	"fmt"
	"strings"
	"testing"
)

// recorder collects the failures that a check reports.
type recorder struct {
	testing.TB
	failures string
}

func (r *recorder) Error(args ...any) { r.failures += fmt.Sprint(args...) }

func (r *recorder) Errorf(format string, args ...any) { r.Error(fmt.Sprintf(format, args...)) }

const (
	file    = "node/testkit/mutation/testdata/sample/sample.go"
	ownTest = "CheckSource"
)

func TestCheckSource(t *testing.T) {
	for _, c := range []struct {
		defaultTests string
		bug          Bug
		want         string
	}{
		{ownTest, Bug{"current", ownTest, file, "a + b", "a - b"}, ""},
		{ownTest, Bug{"text is missing", "", file, "a * b", "a"}, `"a * b" occurs 0 times`},
		{ownTest, Bug{"text is ambiguous", "", file, "int", "uint"}, `-run "DetectsMutations/^text_is_ambiguous$"`},
		{ownTest, Bug{"file is missing", "", "node/testkit/mutation/gone.go", "a", "b"}, "gone.go"},
		{ownTest, Bug{"test is missing", ownTest + "|Renamed", file, "a + b", "a - b"}, "TestRenamed"},
		{"(" + ownTest + "|Renamed)$", Bug{"default test is missing", "", file, "a + b", "a - b"}, "TestRenamed"},
	} {
		r := &recorder{TB: t}
		Suite{Packages: []string{"./node/testkit/mutation"}, DefaultTests: c.defaultTests, Bugs: []Bug{c.bug}}.CheckSource(r)
		if !strings.Contains(r.failures, c.want) || c.want == "" && r.failures != "" {
			t.Errorf("%s: got %q, want %q", c.bug[0], r.failures, c.want)
		}
	}
}

func TestCheckTypes(t *testing.T) {
	r := &recorder{TB: t}
	Suite{Bugs: []Bug{
		{"compiles", "", file, "a + b", "a - b"},
		{"unknown name", "", file, "a + b", "a + c"},
		{"unused variable", "", file, "return sum", "return 0"},
	}}.CheckTypes(r)
	if got := r.failures; strings.Contains(got, `"compiles"`) ||
		!strings.Contains(got, "undefined: c") || !strings.Contains(got, "declared and not used: sum") {
		t.Errorf("got %q", got)
	}
}
