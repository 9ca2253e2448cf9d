package bench

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	helloWarmupRuns, helloRuns = 20, 100
	chainLength                = 100
	chainRuns                  = 3
	fanOutTasks                = 1000
	burstRuns, submitters      = 500, 32
	mapItems                   = 200_000
	streamItems                = 50_000
)

// modeOptions holds the option that each mode adds to the targets of a workload.
var modeOptions = map[string]string{
	"reused": "reuse_process=True", "shared": "share_process=200", "inline": "inline=True in a durable run",
}

// variant describes a workload with a process for each call, or in one of modeOptions.
type variant struct{ title, target, note string }

// variantOf returns a variant of the workload with the given number, name and workflow.
func variantOf(number, name, target, mode string) variant {
	if mode != "" {
		return variant{number + " " + mode, target + "_" + mode, ", with " + modeOptions[mode]}
	}
	return variant{number + " " + name, target, ""}
}

// timeRuns runs a workflow several times in sequence, each time making the given number of calls.
// It returns the sorted durations of the runs, and the cost of a call.
func (b *Bench) timeRuns(ctx context.Context, runs, calls int, target string, arg any) (durations []time.Duration, cost *Cost, err error) {
	cost, err = b.measureCost(ctx, runs*calls, func() error {
		for range runs {
			_, d, err := b.timeRun(ctx, b.Clients[0], target, arg)
			if err != nil {
				return err
			}
			durations = append(durations, d)
		}
		return nil
	})
	slices.Sort(durations)
	return durations, cost, err
}

// hello runs W1: sequential runs of a workflow that calls a task and uses its result, each timed
// from submission until the client has the result.
func (b *Bench) hello(ctx context.Context, mode string) (Result, error) {
	v := variantOf("W1", "hello", "hello", mode)
	b.logf("%s: %d warm-up runs, %d measured runs", v.title, helloWarmupRuns, helloRuns)
	if _, _, err := b.timeRuns(ctx, helloWarmupRuns, 2, v.target, "Joe"); err != nil {
		return Result{}, err
	}
	durations, cost, err := b.timeRuns(ctx, helloRuns, 2, v.target, "Joe")
	if err != nil {
		return Result{}, err
	}
	return Result{Name: v.title, Description: "a run of two executions, submission to result" + v.note, Unit: "ms", Count: len(durations), Cost: cost,
		Value: ms(percentile(durations, 0.5)), P50: ms(percentile(durations, 0.5)), P90: ms(percentile(durations, 0.9)), P99: ms(percentile(durations, 0.99))}, nil
}

// chain runs W2: a workflow calls a task many times and awaits each call.
func (b *Bench) chain(ctx context.Context, mode string) (Result, error) {
	v := variantOf("W2", "chain", "chain", mode)
	b.logf("%s: %d runs of %d sequential calls", v.title, chainRuns, chainLength)
	if _, _, err := b.timeRun(ctx, b.Clients[0], v.target, 10); err != nil {
		return Result{}, err
	}
	durations, cost, err := b.timeRuns(ctx, chainRuns, chainLength, v.target, chainLength)
	if err != nil {
		return Result{}, err
	}
	return Result{Name: v.title, Description: "an awaited call from one execution to another" + v.note, Unit: "ms/task",
		Count: chainRuns * chainLength, Value: ms(percentile(durations, 0.5) / chainLength), Cost: cost}, nil
}

// fanOut runs W3: a workflow submits many tasks and gathers their results.
func (b *Bench) fanOut(ctx context.Context, mode string, n int) (Result, error) {
	v := variantOf("W3", "fan-out", "fan_out", mode)
	if n != fanOutTasks {
		v.title += fmt.Sprint(" ", n)
	}
	b.logf("%s: %d tasks from one workflow", v.title, n)
	if _, _, err := b.timeRun(ctx, b.Clients[0], v.target, 100); err != nil {
		return Result{}, err
	}
	durations, cost, err := b.timeRuns(ctx, 1, n, v.target, n)
	if err != nil {
		return Result{}, err
	}
	return Result{Name: v.title, Description: fmt.Sprintf("%d tasks submitted by one workflow and gathered%s", n, v.note), Unit: "tasks/s",
		Count: n, Value: round(float64(n) / durations[0].Seconds()), HigherIsBetter: true, Cost: cost}, nil
}

// parallelMap runs W7: a workflow maps a task over many items that take almost no time.
func (b *Bench) parallelMap(ctx context.Context) (Result, error) {
	b.logf("W7: task.map of %d items", mapItems)
	if _, _, err := b.timeRun(ctx, b.Clients[0], "many", 1000); err != nil {
		return Result{}, err
	}
	_, d, err := b.timeRun(ctx, b.Clients[0], "many", mapItems)
	if err != nil {
		return Result{}, err
	}
	return Result{Name: "W7 map", Description: fmt.Sprintf("task.map over %d items that take almost no time", mapItems), Unit: "items/s",
		Count: mapItems, Value: round(mapItems / d.Seconds()), HigherIsBetter: true}, nil
}

// stream runs W8: one task streams small items while another reads them.
func (b *Bench) stream(ctx context.Context) (Result, error) {
	b.logf("W8: a stream of %d items", streamItems)
	if _, _, err := b.timeRun(ctx, b.Clients[0], "streamed", 1000); err != nil {
		return Result{}, err
	}
	_, d, err := b.timeRun(ctx, b.Clients[0], "streamed", streamItems)
	if err != nil {
		return Result{}, err
	}
	return Result{Name: "W8 stream", Description: fmt.Sprintf("%d small items from one task to another", streamItems), Unit: "items/s",
		Count: streamItems, Value: round(streamItems / d.Seconds()), HigherIsBetter: true}, nil
}

// burst runs W4: it submits many runs concurrently through all nodes and waits for all of them.
func (b *Bench) burst(ctx context.Context, mode string) (Result, error) {
	v := variantOf("W4", "burst", "hello", mode)
	b.logf("%s: %d concurrent runs", v.title, burstRuns)
	runs := make([]string, burstRuns)
	var submitted, done time.Duration
	cost, err := b.measureCost(ctx, 2*burstRuns, func() error {
		start := time.Now()
		err := forEachParallel(ctx, burstRuns, func(ctx context.Context, i int) (err error) {
			runs[i], err = b.submit(ctx, b.client(i), v.target, "Joe")
			return err
		})
		submitted = time.Since(start)
		if err == nil {
			err = forEachParallel(ctx, burstRuns, func(ctx context.Context, i int) error { return b.await(ctx, b.client(i), runs[i]) })
		}
		done = time.Since(start)
		return err
	})
	if err != nil {
		return Result{}, err
	}
	b.logf("%s: submitted after %s, done after %s", v.title, submitted.Round(time.Millisecond), done.Round(time.Millisecond))
	return Result{Name: v.title, Description: fmt.Sprintf("%d concurrent runs of two executions each, until all are done%s", burstRuns, v.note), Unit: "runs/s",
		Count: burstRuns, Value: round(burstRuns / done.Seconds()), HigherIsBetter: true, Cost: cost}, nil
}

// forEachParallel calls f concurrently for 0 through n-1 and returns the first error.
func forEachParallel(ctx context.Context, n int, f func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	next := make(chan int)
	for range submitters {
		wg.Go(func() {
			for i := range next {
				if ctx.Err() != nil {
					continue
				}
				if err := f(ctx, i); err != nil {
					cancel(err)
				}
			}
		})
	}
	for i := range n {
		next <- i
	}
	close(next)
	wg.Wait()
	return context.Cause(ctx)
}
