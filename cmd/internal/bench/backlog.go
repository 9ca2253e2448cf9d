package bench

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
)

// settleTime is how long W6 waits after enqueueing, so that the resulting snapshots and garbage do
// not count toward the cost of the queue.
const settleTime = 15 * time.Second

// rounds is the number of times W6 measures W1 and W4, both with and without the backlog.
const rounds = 16

// backlogSpec describes the runs that are queued during W6.
type backlogSpec struct {
	title, target string
	limit         string // concurrency limit to set to 0 first, or ""
}

var backlogs = map[string]backlogSpec{
	"w6":       {title: "W6 backlog", target: "unschedulable"},
	"w6-limit": {title: "W6 single limit", target: "limited", limit: "coflux_bench"},
	"w6-keys":  {title: "W6 many limits", target: "keyed", limit: "coflux_bench:{n}"},
}

// backlog runs W6, which measures how much W1 and W4 slow down while many unrunnable runs are
// queued. It alternates with a control mesh that has no queue, so that changes in machine speed
// affect both. Without a control mesh, it measures before and after enqueueing.
func (b *Bench) backlog(ctx context.Context, w backlogSpec) ([]Result, error) {
	var before, after []pair
	if b.Control == nil {
		for range rounds {
			p, err := b.measurePair(ctx)
			if err != nil {
				return nil, err
			}
			before = append(before, p)
		}
	}
	if err := b.enqueue(ctx, w, b.Queued); err != nil {
		return nil, err
	}
	if err := sleep(ctx, settleTime); err != nil {
		return nil, err
	}
	for i := range 2 * rounds {
		mesh, samples := b, &after
		if b.Control != nil && (i+i/2)%2 == 0 { // 0 1 1 0: neither side always goes first
			mesh, samples = b.Control, &before
		} else if b.Control == nil && i >= rounds {
			break
		}
		p, err := mesh.measurePair(ctx)
		if err != nil {
			return nil, err
		}
		*samples = append(*samples, p)
	}
	hello, helloAfter := median(before, func(p pair) Result { return p.hello }), median(after, func(p pair) Result { return p.hello })
	burst, burstAfter := median(before, func(p pair) Result { return p.burst }), median(after, func(p pair) Result { return p.burst })
	describe := func(before, after Result) string {
		return fmt.Sprintf("%v instead of %v %s while %d runs are queued", after.Value, before.Value, before.Unit, b.Queued)
	}
	return []Result{
		{Name: w.title + " W1", Description: describe(hello, helloAfter), Unit: "x", Count: hello.Count, Value: round(helloAfter.Value / hello.Value)},
		{Name: w.title + " W4", Description: describe(burst, burstAfter), Unit: "x", Count: burst.Count, Value: round(burst.Value / burstAfter.Value)},
	}, nil
}

// pair holds one measurement each of W1 and W4.
type pair struct{ hello, burst Result }

func (b *Bench) measurePair(ctx context.Context) (p pair, err error) {
	if p.hello, err = b.hello(ctx, ""); err == nil {
		p.burst, err = b.burst(ctx, "")
	}
	return p, err
}

// median returns the median of the results that pick selects from pairs.
func median(pairs []pair, pick func(pair) Result) Result {
	var results []Result
	for _, p := range pairs {
		results = append(results, pick(p))
	}
	slices.SortFunc(results, func(x, y Result) int { return cmp.Compare(x.Value, y.Value) })
	return results[len(results)/2]
}

// enqueue submits n runs that cannot start, because no node serves their workflow or their
// concurrency limit is 0.
func (b *Bench) enqueue(ctx context.Context, w backlogSpec, n int) error {
	if w.limit != "" {
		if err := b.Clients[0].SetConcurrency(ctx, b.Workspace, w.limit, 0); err != nil {
			return err
		}
	}
	b.logf("W6: submitting %d runs of %s that cannot start", n, w.target)
	start := time.Now()
	err := forEachParallel(ctx, n, func(ctx context.Context, i int) error {
		_, err := b.submit(ctx, b.client(i), w.target, i)
		return err
	})
	b.logf("W6: queued after %s", time.Since(start).Round(time.Millisecond))
	return err
}
