package agent

import (
	"fmt"
	"math"
	"testing"

	"github.com/coflux-mesh/coflux/node/wire"
)

// newStride returns a strided slice of a stream. A stop of -1 means the end of the stream.
func newStride(start, stop, step int64) stride {
	p := stride{Start: start, Step: step}
	if stop >= 0 {
		p.Stop = &stop
	}
	return p
}

func TestStreamStrides(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		part stride
		want string // the selection from the first 10 items
	}{
		{newStride(0, -1, 1), "[0 1 2 3 4 5 6 7 8 9]"},
		{newStride(2, 5, 1), "[2 3 4]"},
		{newStride(1, -1, 4), "[1 5 9]"},
		{newStride(3, 4, 2), "[3]"},
		{newStride(5, 5, 1), "[]"},
		{newStride(6, 2, 1), "[]"},
		{newStride(5, -1, math.MaxInt64), "[5]"},
	} {
		got := []int64{}
		for item, more := c.part.firstFrom(0); more && item < 10; item, more = c.part.firstFrom(item + 1) {
			got = append(got, item)
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%+v: got %v, want %s", c.part, got, c.want)
		}
		if limit := c.part.span(16); limit < 1 || limit > maxSpan {
			t.Errorf("%+v: %d items are requested", c.part, limit)
		}
	}
}

// With a writer connected directly to its readers, none of them blocks forever, and the writer
// never gets further ahead than allowed.
func TestCreditFlowControl(t *testing.T) {
	t.Parallel()
	const items = 20
	for _, buffer := range []int64{0, 1, 3, 100} {
		for name, parts := range map[string][]stride{
			"one reader":           {newStride(0, -1, 1)},
			"two partitions":       {newStride(0, -1, 2), newStride(1, -1, 2)},
			"a slow reader":        {newStride(0, -1, 1), newStride(0, -1, 7)},
			"the tail and a slice": {newStride(15, -1, 1), newStride(0, 3, 1)},
		} {
			w, c, produced := wire.Demand[int]{}, wire.Credit{Buffer: &buffer}, int64(0)
			allowed := c.Grant(-1)
			if allowed != buffer {
				t.Errorf("buffer %d, %s: %d items allowed before any read", buffer, name, allowed)
			}
			next := make([]int64, len(parts))
			for i, p := range parts {
				next[i], _ = p.firstFrom(0)
				w.Set("s", i, next[i])
			}
			for progressed := true; progressed; {
				progressed = false
				if lowest := w.Lowest("s"); lowest >= 0 {
					allowed += c.Grant(lowest)
					if allowed > lowest+1+buffer && allowed > buffer {
						t.Fatalf("buffer %d, %s: %d items are allowed while the slowest reader is at item %d", buffer, name, allowed, lowest)
					}
				}
				for ; produced < min(allowed, items); produced++ {
					progressed = true
				}
				for i, p := range parts {
					if item, more := p.firstFrom(next[i]); more && item < produced {
						if next[i], more = p.firstFrom(item + 1); !more {
							next[i] = items
							w.Set("s", i, -1)
						} else {
							w.Set("s", i, next[i])
						}
						progressed = true
					}
				}
			}
			if produced != items || allowed <= items && buffer < items {
				t.Errorf("buffer %d, %s: stopped at %d items, %d allowed; the last step needs a credit, too", buffer, name, produced, allowed)
			}
		}
	}
	for _, large := range []int64{math.MaxInt64 - 1, math.MaxInt64} { // as with buffer=sys.maxsize
		if c := (wire.Credit{Buffer: &large, Granted: 10}); c.Grant(9) <= 0 || c.Grant(large) < 0 {
			t.Errorf("a stream with a buffer of %d gets no credit after a suspension", large)
		}
	}
	unlimited := wire.Credit{}
	if unlimited.Grant(3) != 0 {
		t.Error("an unbounded stream was granted credit")
	}
}

func TestReaderDemand(t *testing.T) {
	t.Parallel()
	w := wire.Demand[string]{}
	for _, c := range []struct {
		reader string
		item   int64
		want   int64
	}{{"a", 5, 5}, {"b", 3, 3}, {"b", 7, 5}, {"a", -1, 7}, {"a", -1, 7}, {"b", -1, -1}, {"b", 0, 0}} {
		if w.Set("s", c.reader, c.item); w.Lowest("s") != c.want {
			t.Errorf("after %s requested item %d: Lowest() = %d, want %d", c.reader, c.item, w.Lowest("s"), c.want)
		}
	}
	if got := fmt.Sprint(w.All()); got != "map[s:0]" {
		t.Errorf("All() = %s", got)
	}
}
