package archive

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

var ignoreUnexported = cmpopts.IgnoreUnexported(state.Effect{})

// sampleRows returns a few rows, with more bytes for larger seeds.
func sampleRows(seed int) (rows []state.Effect) {
	rng := rand.New(rand.NewPCG(uint64(seed), 1))
	for range 1 + seed%5 {
		row := make([]byte, 1+rng.IntN(10+seed*seed*10))
		for i := range row {
			row[i] = byte(rng.IntN(256))
		}
		rows = append(rows, state.Effect{Table: state.TableSteps + state.Table(rng.IntN(3)), Row: row})
	}
	return rows
}

func sampleFile(t *testing.T, n int) []byte {
	t.Helper()
	var file bytes.Buffer
	w := newFileWriter(&file)
	for i := range n {
		w.Add(Summary{Run: fmt.Sprintf("R%d", i), Module: "m", Target: "t", CreatedAt: int64(1000 - i), CompletedAt: 2000, Outcome: "value", Steps: i}, sampleRows(i))
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestRunsRoundTrip(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	for _, n := range []int{0, 1, 60} {
		file := sampleFile(t, n)
		r, err := openFile(bytes.NewReader(file), int64(len(file)))
		if err != nil {
			t.Fatal(err)
		}
		for i := range n {
			rows, s, ok, err := r.Rows(fmt.Sprintf("R%d", i))
			if err != nil || !ok || s.Steps != i || s.Module != "m" || s.CreatedAt != int64(1000-i) {
				t.Fatalf("run %d: %+v %v %v", i, s, ok, err)
			}
			if diff := cmp.Diff(sampleRows(i), rows, ignoreUnexported); diff != "" {
				t.Errorf("run %d: %s", i, diff)
			}
		}
		if _, _, ok, err := r.Rows("Rnone"); ok || err != nil {
			t.Errorf("a missing run: %v %v", ok, err)
		}
		for i, s := range r.Runs() {
			if s.Run != fmt.Sprintf("R%d", n-1-i) {
				t.Fatalf("run %d of the directory is %s", i, s.Run)
			}
		}
	}
}

// After any bit flip, a read returns either the original data or an error.
func TestCorruptionIsDetected(t *testing.T) {
	t.Parallel()
	file := sampleFile(t, 8)
	rng := rand.New(rand.NewPCG(3, 4))
	for range 3000 {
		bad := bytes.Clone(file)
		if rng.IntN(5) == 0 {
			bad = bad[:rng.IntN(len(bad))]
		} else {
			bad[rng.IntN(len(bad))] ^= 1 << rng.IntN(8)
		}
		r, err := openFile(bytes.NewReader(bad), int64(len(bad)))
		if err != nil {
			continue
		}
		for i := range 8 {
			rows, _, ok, err := r.Rows(fmt.Sprintf("R%d", i))
			if err == nil && ok && !cmp.Equal(sampleRows(i), rows, ignoreUnexported) {
				t.Fatal("corrupt rows were returned")
			}
		}
	}
}

func TestFullDiskIsAnError(t *testing.T) {
	t.Parallel()
	errNoSpace := errors.New("no space left")
	for capacity := range 40 {
		w := newFileWriter(&limitedWriter{capacity * 50, errNoSpace})
		for i := range 8 {
			w.Add(Summary{Run: fmt.Sprintf("R%d", i)}, sampleRows(i))
		}
		if err := w.Close(); !errors.Is(err, errNoSpace) {
			t.Fatalf("after %d bytes: %v", capacity*50, err)
		}
	}
}

type limitedWriter struct {
	remaining int
	err       error
}

func (l *limitedWriter) Write(b []byte) (int, error) {
	if l.remaining -= len(b); l.remaining < 0 {
		return 0, l.err
	}
	return len(b), nil
}

func FuzzOpen(f *testing.F) {
	var file bytes.Buffer
	w := newFileWriter(&file)
	w.Add(Summary{Run: "R1"}, sampleRows(3))
	_ = w.Close()
	f.Add(file.Bytes())
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := openFile(bytes.NewReader(data), int64(len(data)))
		if err != nil {
			return
		}
		for _, s := range r.Runs() {
			_, _, _, _ = r.Rows(s.Run)
		}
	})
}
