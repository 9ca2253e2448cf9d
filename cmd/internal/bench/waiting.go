package bench

import (
	"cmp"
	"context"
	_ "embed" // for waitingSource
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	waitingWorkload = "w13"
	waitingModule   = "coflux_bench_waiting"
	// waitingWorkflows is the size of W13 at a scale of 1.
	waitingWorkflows = 10_000
	// waitingStall is how long W13 waits for another workflow to reach its wait.
	waitingStall = 2 * time.Minute
)

//go:embed coflux_bench_waiting.py
var waitingSource []byte

// waitingTargets are submitted in turn. With the child of parent, they make a group of four
// workflows, which wait for two questions, a child and a request.
var waitingTargets = []string{"question", "parent", "slow_call"}

const workflowsPerGroup, questionsPerGroup = 4, 2

// measureWaiting runs W13 on nodes with the default slots.
func (o *Runner) measureWaiting(ctx context.Context, program string) ([]Result, error) {
	files := map[string][]byte{waitingModule + ".py": waitingSource}
	return o.onNewMesh(ctx, program, waitingModule, files, 0, func(b *Bench) ([]Result, error) {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer listener.Close()
		held, respond := context.WithCancel(ctx)
		defer respond()
		w := &waiting{Bench: b, groups: max(int(waitingWorkflows*o.Scale)/workflowsPerGroup, 1), port: listener.Addr().(*net.TCPAddr).Port, respond: respond}
		go serveSlowly(listener, func() {
			w.requests.Add(1)
			<-held.Done()
		})
		return w.measure(ctx)
	})
}

// waiting is a run of W13: many durable workflows wait, and then all continue at once.
type waiting struct {
	*Bench
	groups   int
	runs     []string
	port     int          // of the server for the slow calls
	requests atomic.Int64 // that it has received
	respond  func()       // makes it respond to all of them
}

func (w *waiting) measure(ctx context.Context) ([]Result, error) {
	idle, err := w.hello(ctx, "")
	if err != nil {
		return nil, err
	}
	n := w.groups * workflowsPerGroup
	w.logf("W13: starting %d workflows", n)
	starting, err := w.observe(ctx, w.start)
	if err != nil {
		return nil, err
	}
	if err := sleep(ctx, settleTime); err != nil {
		return nil, err
	}
	memory := w.totalMemory()
	busy, err := w.hello(ctx, "")
	if err != nil {
		return nil, err
	}
	w.logf("W13: answering all of them")
	finishing, err := w.observe(ctx, w.finish)
	result := func(name string, value float64, unit, description string) Result {
		return Result{Name: "W13 " + name, Value: round(value), Unit: unit, Count: n, Description: description}
	}
	return []Result{
		result("start", starting.elapsed.Seconds(), "s", fmt.Sprintf("until %d durable workflows wait for questions, children and slow calls", n)),
		result("start peak", starting.peakMemory, "MiB", "of the nodes and their processes meanwhile"),
		result("start W1", ms(starting.slowestRun), "ms", "the slowest new run meanwhile"),
		result("waiting", memory, "MiB", "of the nodes and their processes while all wait"),
		result("waiting W1", busy.Value/idle.Value, "x", fmt.Sprintf("a new run takes %v instead of %v ms", busy.Value, idle.Value)),
		result("finish", finishing.elapsed.Seconds(), "s", "from answering all at once until all have finished"),
		result("finish peak", finishing.peakMemory, "MiB", "of the nodes and their processes meanwhile"),
		result("finish W1", ms(finishing.slowestRun), "ms", "the slowest new run meanwhile"),
	}, err
}

// start submits the workflows, and returns when all have reached their waits.
func (w *waiting) start(ctx context.Context) error {
	w.runs = make([]string, w.groups*len(waitingTargets))
	err := forEachParallel(ctx, len(w.runs), func(ctx context.Context, i int) (err error) {
		w.runs[i], err = w.submit(ctx, w.client(i), waitingTargets[i%len(waitingTargets)], w.port)
		return err
	})
	want := w.groups * (questionsPerGroup + 1)
	for reached, progressAt := 0, time.Now(); err == nil; err = sleep(ctx, 2*time.Second) {
		questions, err := w.Clients[0].Inputs(ctx, w.Workspace)
		if err != nil {
			return err
		}
		switch n := len(questions.Value) + questions.Omitted + int(w.requests.Load()); {
		case n >= want:
			return nil
		case n > reached:
			reached, progressAt = n, time.Now()
		case time.Since(progressAt) > waitingStall:
			return fmt.Errorf("only %d of %d questions and requests have arrived: the limit on open files may be too low", n, want)
		}
	}
	return err
}

// finish ends all waits, and returns when all workflows have succeeded.
func (w *waiting) finish(ctx context.Context) error {
	w.respond()
	for more := true; more; {
		questions, err := w.Clients[0].Inputs(ctx, w.Workspace)
		if err != nil {
			return err
		}
		ids := slices.Collect(maps.Keys(questions.Value))
		if err := forEachParallel(ctx, len(ids), func(ctx context.Context, i int) error {
			return w.Clients[0].RespondInput(ctx, ids[i], json.RawMessage("true"))
		}); err != nil {
			return err
		}
		more = questions.Omitted > 0
	}
	return forEachParallel(ctx, len(w.runs), func(ctx context.Context, i int) error { return w.await(ctx, w.client(i), w.runs[i]) })
}

// phase describes the mesh while the workflows start or finish.
type phase struct {
	elapsed, slowestRun time.Duration
	peakMemory          float64 // in MiB
}

// observe calls work, and meanwhile samples the memory and the duration of a new run every second.
func (w *waiting) observe(ctx context.Context, work func(context.Context) error) (p phase, err error) {
	working, stop := context.WithCancel(ctx)
	var samplers sync.WaitGroup
	samplers.Go(func() {
		for ; working.Err() == nil; _ = sleep(working, time.Second) {
			p.peakMemory = max(p.peakMemory, w.totalMemory())
		}
	})
	var runErr error
	samplers.Go(func() {
		for ; working.Err() == nil && runErr == nil; _ = sleep(working, time.Second) {
			var elapsed time.Duration
			_, elapsed, runErr = w.timeRun(working, w.Clients[0], "hello", "Joe")
			if p.slowestRun = max(p.slowestRun, elapsed); working.Err() != nil {
				runErr = nil
			}
		}
	})
	start := time.Now()
	err = work(ctx)
	p.elapsed = time.Since(start)
	stop()
	samplers.Wait()
	return p, cmp.Or(err, runErr)
}

// sleep waits for a duration, or returns the error of ctx.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
