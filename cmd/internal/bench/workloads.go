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
	burstRuns, submitters      = 500, 32
	mapItems                   = 200_000
	streamItems                = 50_000
)

// hello runs W1: sequential runs of a workflow that calls a task and uses its result, each timed
// from submission until the client has the result.
func (b *Bench) hello(ctx context.Context) (Result, error) {
	b.logf("W1: %d warm-up runs, %d measured runs", helloWarmupRuns, helloRuns)
	var durations []time.Duration
	for i := range helloWarmupRuns + helloRuns {
		_, d, err := b.timeRun(ctx, b.Clients[0], "hello", "Joe")
		if err != nil {
			return Result{}, err
		}
		if i >= helloWarmupRuns {
			durations = append(durations, d)
		}
	}
	slices.Sort(durations)
	return Result{Name: "W1 hello", Description: "a run of two executions, submission to result", Unit: "ms", Count: len(durations),
		Value: ms(percentile(durations, 0.5)), P50: ms(percentile(durations, 0.5)), P90: ms(percentile(durations, 0.9)), P99: ms(percentile(durations, 0.99))}, nil
}

// chain runs W2: a workflow calls a task many times and awaits each call. If reused is set, all
// calls run in one process.
func (b *Bench) chain(ctx context.Context, reused bool) (Result, error) {
	title, description, target := "W2 chain", "an awaited call from one execution to another", "chain"
	if reused {
		title, description, target = "W2 reused", "an awaited call, with reuse_process=True", "chain_reused"
	}
	b.logf("%s: %d runs of %d sequential calls", title, chainRuns, chainLength)
	if _, _, err := b.timeRun(ctx, b.Clients[0], target, 10); err != nil {
		return Result{}, err
	}
	var durations []time.Duration
	for range chainRuns {
		_, d, err := b.timeRun(ctx, b.Clients[0], target, chainLength)
		if err != nil {
			return Result{}, err
		}
		durations = append(durations, d/chainLength)
	}
	slices.Sort(durations)
	return Result{Name: title, Description: description, Unit: "ms/task",
		Count: chainRuns * chainLength, Value: ms(percentile(durations, 0.5))}, nil
}

// fanOut runs W3: a workflow submits many tasks and gathers their results.
func (b *Bench) fanOut(ctx context.Context, title, target string, n int) (Result, error) {
	b.logf("%s: %d tasks from one workflow", title, n)
	if _, _, err := b.timeRun(ctx, b.Clients[0], target, 100); err != nil {
		return Result{}, err
	}
	_, d, err := b.timeRun(ctx, b.Clients[0], target, n)
	if err != nil {
		return Result{}, err
	}
	description := fmt.Sprintf("%d tasks submitted by one workflow and gathered", n)
	if target != "fan_out" {
		description += ", with reuse_process=True"
	}
	return Result{Name: title, Description: description, Unit: "tasks/s",
		Count: n, Value: round(float64(n) / d.Seconds()), HigherIsBetter: true}, nil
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
func (b *Bench) burst(ctx context.Context) (Result, error) {
	b.logf("W4: %d concurrent runs", burstRuns)
	runs := make([]string, burstRuns)
	start := time.Now()
	err := forEachParallel(ctx, burstRuns, func(ctx context.Context, i int) (err error) {
		runs[i], err = b.submit(ctx, b.client(i), "hello", "Joe")
		return err
	})
	submitted := time.Since(start)
	if err == nil {
		err = forEachParallel(ctx, burstRuns, func(ctx context.Context, i int) error { return b.await(ctx, b.client(i), runs[i]) })
	}
	if err != nil {
		return Result{}, err
	}
	d := time.Since(start)
	b.logf("W4: submitted after %s, done after %s", submitted.Round(time.Millisecond), d.Round(time.Millisecond))
	return Result{Name: "W4 burst", Description: fmt.Sprintf("%d concurrent runs of two executions each, until all are done", burstRuns), Unit: "runs/s",
		Count: burstRuns, Value: round(burstRuns / d.Seconds()), HigherIsBetter: true}, nil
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
