package pyexec

import (
	"encoding/binary"
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/pyexec/pipes"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// maxHeapGrowth is how much the node's memory may grow while executions flood it, whatever they
// write.
const maxHeapGrowth = 40 << 20

// floodHost is the host of an execution that produces more output than should be kept.
type floodHost struct {
	*testHost
	lines, bytes, longest, malformed atomic.Int64
	hold                             chan struct{} // Log blocks until it is closed; nil = never blocks
}

func (f *floodHost) Log(level int, template *string, _ map[string]protocol.Value) {
	if f.hold != nil {
		<-f.hold
	}
	n := int64(len(*template))
	f.lines.Add(1)
	f.bytes.Add(n)
	f.longest.Store(max(f.longest.Load(), n)) // called by one goroutine at a time
	if !utf8.ValidString(*template) || strings.Contains(*template, "\n") || level != 1 && level != 3 {
		f.malformed.Add(1)
	}
}

func (e *engine) startFlood(target string, hold chan struct{}, args ...any) *floodHost {
	f := &floodHost{hold: hold, testHost: &testHost{e: e, id: "flood-" + target, resultReady: make(chan struct{}), ended: make(chan struct{})}}
	if err := e.pool.Run(protocol.Job{ExecutionID: f.id, Module: "flood", Target: target, Arguments: values(e.t, args...)}, f); err != nil {
		e.t.Fatal(err)
	}
	return f
}

// heapPeak measures the peak heap growth until stop is called.
func heapPeak() (stop func() uint64) {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	base, peak := m.HeapInuse, m.HeapInuse
	quit, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(2 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-quit:
				return
			case <-tick.C:
				runtime.ReadMemStats(&m)
				if m.HeapInuse > base+maxHeapGrowth {
					runtime.GC() // on a busy machine GC runs late; garbage does not count
					runtime.ReadMemStats(&m)
				}
				peak = max(peak, m.HeapInuse)
			}
		}
	}()
	return func() uint64 {
		close(quit)
		<-done
		return peak - min(base, peak)
	}
}

// Not parallel: the heap of the process is measured.
func TestFloodsAreBounded(t *testing.T) {
	skipUnlessSlow(t)
	e := newEngine(t, func(c *Config) { c.Modules = []string{"flood"} })
	const n, size = 300_000, 50 << 20
	for _, c := range []struct {
		name, target string
		args         []any
		value        string
		bytes        int64 // expected bytes of output; -1 = any amount
	}{
		{"many prints", "print_lines", []any{n}, "", int64(4 * n)},
		{"one line via print", "one_line", []any{"print", size}, `"done"`, size},
		{"one line on descriptor 1", "one_line", []any{"stdout", size}, `"done"`, size},
		{"one line on descriptor 2", "one_line", []any{"stderr", size}, `"done"`, size},
		{"binary", "binary", []any{size}, `"done"`, -1},
		{"child process", "write_from_child", []any{size}, `"done"`, size},
		{"both descriptors and calls", "flood_all_channels", []any{2}, "", -1},
	} {
		t.Run(c.name, func(t *testing.T) {
			stop := heapPeak()
			start := time.Now()
			f := e.startFlood(c.target, nil, c.args...)
			f.wait(t)
			growth := stop()
			if f.res == nil || f.res.Error != nil || c.value != "" && string(f.value) != c.value {
				t.Fatalf("ended as %s", f.summary())
			}
			if growth > maxHeapGrowth {
				t.Errorf("the heap grew by %d MiB, want at most %d", growth>>20, maxHeapGrowth>>20)
			}
			if c.bytes >= 0 && f.bytes.Load() != c.bytes || f.bytes.Load() == 0 {
				t.Errorf("got %d bytes of output, want %d", f.bytes.Load(), c.bytes)
			}
			// An invalid UTF-8 byte becomes a three-byte character.
			if f.longest.Load() > 3*maxOutputLine || f.malformed.Load() > 0 {
				t.Errorf("%d lines are malformed; the longest has %d bytes", f.malformed.Load(), f.longest.Load())
			}
			if c.target == "flood_all_channels" {
				var got [2]int64
				if json.Unmarshal(f.value, &got) != nil || got[1] == 0 || f.bytes.Load()+f.lines.Load() != got[0] {
					t.Errorf("bytes written and calls made: %s; received %d bytes in %d lines", f.value, f.bytes.Load(), f.lines.Load())
				}
			}
			t.Logf("%s: %d lines, %d MiB in %s; the heap grew by %.1f MiB; %s", c.name, f.lines.Load(), f.bytes.Load()>>20, time.Since(start).Round(time.Millisecond), float64(growth)/(1<<20), f.value)
		})
	}
}

// A blocked log applies backpressure to the writer: at most the pipe buffer and one read are in
// flight.
func TestBackpressure(t *testing.T) { forEachMode(t, backpressure) }

func backpressure(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, func(c *Config) { setMode(c); c.Modules = []string{"flood"} })
	file := filepath.Join(t.TempDir(), "count")
	write(t, file, strings.Repeat("\x00", 8))
	written := func() uint64 {
		b, err := os.ReadFile(file)
		if err != nil || len(b) != 8 {
			t.Fatal(b, err)
		}
		return binary.LittleEndian.Uint64(b)
	}
	hold := make(chan struct{})
	f := e.startFlood("write_and_count", hold, file)
	const maxCount = 64<<10 + pipes.ReadSize + 4096
	// The writer is blocked once the count has not changed for a while.
	last, since := uint64(0), time.Now()
	for deadline := time.Now().Add(20 * time.Second); time.Since(since) < 300*time.Millisecond || last == 0; time.Sleep(time.Millisecond) {
		n := written()
		if n != last {
			last, since = n, time.Now()
		}
		if n > maxCount {
			t.Fatalf("%d bytes were written to a blocked log, want at most %d", n, maxCount)
		}
		if time.Now().After(deadline) {
			t.Fatalf("the writer never blocks: %d bytes", n)
		}
	}
	// Other executions are not blocked, and this one can be killed.
	if h := e.start(protocol.Job{Module: "flood", Target: "echo", Arguments: values(t, 1)}).wait(t); h.summary() != "terminated 1" {
		t.Errorf("another execution: %s", h.summary())
	}
	e.pool.Kill(f.id)
	close(hold)
	if f.wait(t).summary() != "terminated" {
		t.Error(f.summary())
	}
}

// Executions that break their own process end with the expected result.
func TestUnusualExits(t *testing.T) { forEachMode(t, unusualExits) }

func unusualExits(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, func(c *Config) { setMode(c); c.Modules = []string{"flood"} })
	outputFile := filepath.Join(t.TempDir(), "late")
	for _, c := range []struct {
		target string
		args   []any
		want   string // a prefix
	}{
		{"recurse", nil, "terminated builtins.RecursionError maximum recursion depth exceeded"},
		{"ping", nil, "terminated builtins.RecursionError maximum recursion depth exceeded"},
		{"fork", []any{"return"}, `terminated ["parent",0]`},
		{"fork", []any{"raise"}, `terminated ["parent",1]`},
		{"fork", []any{"exit"}, `terminated ["parent",7]`},
		{"daemon_thread", nil, `terminated "done"`},
		{"daemon_logger", nil, `terminated "done"`},
		{"late_thread", []any{outputFile}, `terminated "done"`},
		{"endless_thread", nil, `terminated "done"`},
		{"broken_streams", nil, `terminated "done"`},
		{"closed_channel", nil, "terminated internal EOF: the process ended without a result (exit status 1)"},
		{"long_message", []any{512 << 10}, "terminated builtins.ValueError mmmmm"},
	} {
		t.Run(c.target, func(t *testing.T) {
			t.Parallel()
			h := e.start(protocol.Job{Module: "flood", Target: c.target, Arguments: values(t, c.args...)}).wait(t)
			if got := h.summary(); !strings.HasPrefix(got, c.want) {
				t.Errorf("%v: ended as %.300s, want %s", c.args, got, c.want)
			}
			if c.target == "late_thread" {
				if b, err := os.ReadFile(outputFile); err != nil || string(b) != "late" {
					t.Errorf("the thread did not finish: %q %v", b, err)
				}
			}
			if c.target == "fork" && c.args[0] == "return" && !strings.Contains(strings.Join(h.logs, "|"), "1 child output") {
				t.Errorf("output of the child: %q", h.logs)
			}
		})
	}
}
