package bench

import (
	"bufio"
	"cmp"
	"context"
	_ "embed" // for sharedSource
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"
)

const sharedModule = "coflux_bench_shared"

//go:embed coflux_bench_shared.py
var sharedSource []byte

const inlineModule = "coflux_bench_inline"

//go:embed coflux_bench_inline.py
var inlineSource []byte

// sharedWorkloads run several calls in one process, with share_process or inline. Each gets a new mesh. W3 has
// no inline variant, because a submitted call is never inline.
var sharedWorkloads = []string{
	"w1-inline", "w2-inline", "w4-inline",
	"w1-shared", "w2-shared", "w3-shared", "w4-shared", "w12", "w12-growth", waitingWorkload,
}

const (
	slowCalls, slowCallDuration = 1000, 5 * time.Second
	// maxGatherTime is how long w12-growth waits for all its calls to be in flight.
	maxGatherTime = 2 * time.Minute
)

// growthSteps are the numbers of calls in flight in w12-growth.
var growthSteps = []int{2500, 5000, 10_000}

func (o *Runner) measureShared(ctx context.Context, program, name string) (results []Result, err error) {
	switch name {
	case "w1-inline", "w2-inline", "w4-inline":
		files := map[string][]byte{inlineModule + ".py": inlineSource}
		measure := func(b *Bench) ([]Result, error) { return b.Run(ctx, name) }
		return o.onNewMesh(ctx, program, inlineModule, files, o.slotsPerNode(), measure)
	case waitingWorkload:
		return o.measureWaiting(ctx, program)
	case "w12":
		return o.onSharedMesh(ctx, program, 0, func(b *Bench) ([]Result, error) { return b.slowCalls(ctx) })
	case "w12-growth":
		for _, n := range growthSteps {
			step, err := o.onSharedMesh(ctx, program, 0, func(b *Bench) ([]Result, error) { return b.heldCalls(ctx, n) })
			if err != nil {
				return nil, err
			}
			results = append(results, step...)
		}
		return results, nil
	}
	return o.onSharedMesh(ctx, program, o.slotsPerNode(), func(b *Bench) ([]Result, error) { return b.Run(ctx, name) })
}

func (o *Runner) onSharedMesh(ctx context.Context, program string, slots int, measure func(*Bench) ([]Result, error)) ([]Result, error) {
	return o.onNewMesh(ctx, program, sharedModule, map[string][]byte{sharedModule + ".py": sharedSource}, slots, measure)
}

// onNewMesh starts a mesh for one measurement. With 0 slots, nodes have their default number.
func (o *Runner) onNewMesh(ctx context.Context, program, module string, files map[string][]byte, slots int, measure func(*Bench) ([]Result, error)) (results []Result, err error) {
	dir, err := os.MkdirTemp("", "coflux-bench")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			return nil, err
		}
	}
	b, stop, err := o.startServing(ctx, program, dir, module, slots, &Report{})
	defer func() { err = cmp.Or(err, stop()) }()
	if err != nil {
		return nil, err
	}
	return measure(b)
}

// slowCalls runs W12: calls that each wait for a server.
func (b *Bench) slowCalls(ctx context.Context) ([]Result, error) {
	b.logf("W12: %d calls that wait for %s", slowCalls, slowCallDuration)
	m, err := b.callServer(ctx, slowCalls, false, func(<-chan struct{}) { time.Sleep(slowCallDuration) })
	what := fmt.Sprintf("%d calls that each wait %s for a server", slowCalls, slowCallDuration)
	return []Result{
		{Name: "W12 elapsed", Description: what + ", submission to result", Unit: "s", Count: slowCalls, Value: round(m.elapsed.Seconds()), Cost: m.cost},
		{Name: "W12 in flight", Description: "the most requests that the server has held at once", Unit: "calls", Count: slowCalls, Value: float64(m.peak), HigherIsBetter: true},
		{Name: "W12 memory", Description: "of the nodes and their processes, with all calls in flight", Unit: "MiB", Count: slowCalls, Value: m.memory},
	}, err
}

// heldCalls runs a step of w12-growth, with one process on each node.
func (b *Bench) heldCalls(ctx context.Context, n int) ([]Result, error) {
	b.logf("W12: %d calls in flight", n)
	m, err := b.callServer(ctx, n, true, func(measured <-chan struct{}) { <-measured })
	if err == nil && m.peak < n {
		err = fmt.Errorf("only %d of %d calls were in flight together: the limit on open files may be too low", m.peak, n)
	}
	return []Result{{Name: fmt.Sprint("W12 memory ", n), Description: fmt.Sprintf("of the nodes and their processes, with %d calls in flight", n), Unit: "MiB", Count: n, Value: m.memory, Cost: m.cost}}, err
}

// serverMeasurement describes a run of slow_calls.
type serverMeasurement struct {
	elapsed time.Duration
	cost    *Cost
	peak    int     // requests in flight
	memory  float64 // in MiB; 0 if they were never all in flight
}

// callServer makes n calls to a server that responds once wait returns. The channel is closed when
// the memory has been measured.
func (b *Bench) callServer(ctx context.Context, n int, oneProcess bool, wait func(measured <-chan struct{})) (m serverMeasurement, err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return m, err
	}
	defer listener.Close()
	var mu sync.Mutex // guards inFlight, peak and memory
	inFlight, peak, memory, measured := 0, 0, 0.0, make(chan struct{})
	release := sync.OnceFunc(func() { close(measured) })
	defer time.AfterFunc(maxGatherTime, release).Stop()
	defer release()
	measure := func() {
		defer release()
		used := b.totalMemory()
		mu.Lock()
		defer mu.Unlock()
		memory = used
	}
	go serveSlowly(listener, func() {
		mu.Lock()
		inFlight++
		if peak = max(peak, inFlight); inFlight == n {
			go measure()
		}
		mu.Unlock()
		wait(measured)
		mu.Lock()
		inFlight--
		mu.Unlock()
	})
	job := map[string]int{"port": listener.Addr().(*net.TCPAddr).Port, "calls": n, "one_process": 0}
	if oneProcess {
		job["one_process"] = 1
	}
	m.cost, err = b.measureCost(ctx, n, func() (err error) {
		_, m.elapsed, err = b.timeRun(ctx, b.Clients[0], "slow_calls", job)
		return err
	})
	mu.Lock()
	defer mu.Unlock()
	m.peak, m.memory = peak, round(memory)
	return m, err
}

// totalMemory returns the memory of the nodes and their processes, in MiB.
func (b *Bench) totalMemory() float64 {
	used, _ := MeasureMemory(b.PIDs) // if a node has died, the run fails
	total := used.PythonMB
	for _, node := range used.Nodes {
		total += node
	}
	return total
}

// serveSlowly responds to each request of coflux_bench_shared.get after wait has returned.
func serveSlowly(listener net.Listener, wait func()) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			for lines := bufio.NewScanner(conn); lines.Scan() && lines.Text() != ""; {
			}
			wait()
			_, _ = conn.Write([]byte("HTTP/1.0 200 OK\r\n\r\n")) // otherwise the call fails
		}()
	}
}
