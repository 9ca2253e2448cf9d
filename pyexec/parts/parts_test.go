package parts

import (
	"bytes"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"
)

func pickleWith(parts string) Fragment {
	return Fragment{"pickle", "pair", []byte(`{"layout":{"parts":[` + parts + `]}}`)}
}

func open(source string) (io.ReadCloser, int64, error) {
	if source == "pair" {
		source = "\x80\x05\x97\x97\x86." // a tuple of two out-of-band buffers
	}
	return io.NopCloser(strings.NewReader(source)), int64(len(source)), nil
}

func TestPythonLoadsJoinedPickle(t *testing.T) {
	plan, err := NewPlan([]Fragment{{}, pickleWith("2,4"), pickleWith("3,4"), {"bytes", "x", []byte(`{"type":"bytearray"}`)}, {"bytes", "y", nil}}, 1)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := plan.Key(), "x.a-y.b-pair.p.0.1-pair.p.2.1"; got != want {
		t.Errorf("the key is %s, want %s", got, want)
	}
	plan, _ = ParseKey(plan.Key())
	var joined bytes.Buffer
	if err := plan.Write(&joined, open); err != nil {
		t.Fatal(err)
	}
	python := exec.Command("python3", "-c", "import pickle, sys; print(pickle.load(sys.stdin.buffer))")
	python.Stdin = &joined
	if out, err := python.CombinedOutput(); string(out) != "((bytearray(b'x'), b'y'), b'y')\n" {
		t.Errorf("Python printed %s (%v)", out, err)
	}
}

func TestPartsAreWrittenOnce(t *testing.T) {
	fragments := []Fragment{{"bytes", "x", nil}}
	for i := range 100 {
		fragments = append(fragments, pickleWith(fmt.Sprint(i, ",", i)))
	}
	if plan, err := NewPlan(fragments, 100); len(plan) != 101 {
		t.Errorf("the plan has %d objects, want 101 (%v)", len(plan), err)
	}
}

func TestInvalidParts(t *testing.T) {
	for parts, want := range map[string]string{"-1": "does not exist", "3": "does not exist", "0": "itself", "1": "itself", "2": "neither"} {
		if _, err := NewPlan([]Fragment{pickleWith(parts), pickleWith("0"), {}}, 0); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("parts %s: got %v, want %q", parts, err, want)
		}
	}
	for _, key := range []string{"", "x", "x.", "x.q", "x.p.0", "x.b-y.b.0", "x.b-y.p.z", "x.b-"} {
		if _, ok := ParseKey(key); ok {
			t.Errorf("ParseKey(%q) succeeded", key)
		}
	}
}
