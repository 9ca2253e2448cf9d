package faulttest

import (
	"fmt"
	"strings"
	"testing"
)

// recorder is a test that records its output and its cleanup.
type recorder struct {
	testing.TB
	output  string
	failed  bool
	cleanup func()
}

func (r *recorder) Cleanup(f func()) { r.cleanup = f }
func (r *recorder) Failed() bool     { return r.failed }
func (r *recorder) Log(args ...any)  { r.output += fmt.Sprint(args...) }

func (r *recorder) Fatalf(format string, args ...any) {
	r.output, r.failed = fmt.Sprintf(format, args...), true
}

func TestSeeds(t *testing.T) {
	for value, want := range map[string][2]uint64{
		"":                                  {1, 40},
		"7":                                 {1, 7},
		"0-0":                               {0, 0},
		"100-159":                           {100, 159},
		"9007199254740990-9007199254740992": {1<<53 - 2, 1 << 53},
	} {
		t.Setenv("SEEDS", value)
		if first, last := Seeds(t, "SEEDS", 40); [2]uint64{first, last} != want {
			t.Errorf("%q selects %d-%d, want %v", value, first, last, want)
		}
	}
}

func TestInvalidSeeds(t *testing.T) {
	for _, value := range []string{"0", "many", "-3", "3-", "5-4", "1-2-3", "9007199254740993"} {
		t.Setenv("SEEDS", value)
		r := &recorder{TB: t}
		if Seeds(r, "SEEDS", 40); !r.failed || !strings.HasPrefix(r.output, "SEEDS="+value+": ") {
			t.Errorf("%q: failed is %v, with the message %q", value, r.failed, r.output)
		}
	}
}

func TestNoRetryMarksOnlyFailures(t *testing.T) {
	for _, failed := range []bool{false, true} {
		r := &recorder{TB: t}
		NoRetry(r)
		r.failed = failed
		r.cleanup()
		if marked := strings.HasPrefix(r.output, "INVARIANT VIOLATED: "); marked != failed {
			t.Errorf("failed is %v, and the output is %q", failed, r.output)
		}
	}
}
