package runview

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const (
	barWidth = 20
	// definitionsInterval is how often the run is refetched to get the definitions of new metrics.
	definitionsInterval = time.Second
)

// bar is a progress bar.
type bar struct {
	key           string
	value, lo, hi float64
}

// Progress tracks the progress that the executions of a run report. A nil *Progress has no bars.
type Progress struct {
	mu      sync.Mutex // guards the rest
	latest  map[string]map[string]client.MetricPoint
	defined map[string]map[string]client.MetricDefinition
	unknown bool // a point arrived for a metric that is not in defined
}

// FollowProgress tracks a run's progress until ctx is done; join blocks until it has stopped. If
// the connection fails, the only effect is that no bars are shown.
func FollowProgress(ctx context.Context, c *client.Client, workspace, run string) (b *Progress, join func()) {
	b = &Progress{latest: map[string]map[string]client.MetricPoint{}, defined: map[string]map[string]client.MetricDefinition{}}
	var wg sync.WaitGroup
	wg.Go(func() {
		_ = c.FollowMetrics(ctx, client.MetricQuery{Run: run}, func(points []client.MetricPoint) error {
			b.add(points)
			return nil
		})
	})
	wg.Go(func() {
		for wait.Sleep(ctx, definitionsInterval/4) == nil {
			if !b.needsDefinitions() {
				continue
			}
			if doc, err := c.Run(ctx, workspace, run); err == nil {
				b.define(&doc.Value)
			}
			if wait.Sleep(ctx, definitionsInterval) != nil {
				return
			}
		}
	})
	return b, wg.Wait
}

func (b *Progress) needsDefinitions() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	unknown := b.unknown
	b.unknown = false
	return unknown
}

func (b *Progress) add(points []client.MetricPoint) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range points {
		byKey := b.latest[p.ExecutionID]
		if byKey == nil {
			byKey = map[string]client.MetricPoint{}
			b.latest[p.ExecutionID] = byKey
		}
		if old, ok := byKey[p.Key]; !ok || p.At >= old.At {
			byKey[p.Key] = p
		}
		if _, ok := b.defined[p.ExecutionID][p.Key]; !ok {
			b.unknown = true
		}
	}
}

func (b *Progress) define(doc *client.Run) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range doc.Steps {
		for _, e := range s.Executions {
			b.defined[e.ExecutionID] = e.Metrics
		}
	}
}

// bars returns the progress bars of an execution, sorted by key: one for each progress metric that
// has an upper bound.
func (b *Progress) bars(execution string) (out []bar) {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, d := range b.defined[execution] {
		p, ok := b.latest[execution][key]
		if !ok || !d.Progress || d.Upper == nil {
			continue
		}
		shown := bar{key: key, value: p.Value, hi: *d.Upper}
		if d.Lower != nil {
			shown.lo = *d.Lower
		}
		if shown.hi > shown.lo {
			out = append(out, shown)
		}
	}
	slices.SortFunc(out, func(a, b bar) int { return strings.Compare(a.key, b.key) })
	return out
}

// text formats the bar as "key ████░░░░ 4/8". The default key, "progress", is omitted.
func (b bar) text() string {
	done := int(max(0, min(1, (b.value-b.lo)/(b.hi-b.lo))) * barWidth)
	name := ""
	if b.key != "progress" {
		name = b.key + " "
	}
	return fmt.Sprintf("%s%s%s %s/%s", name, strings.Repeat("█", done), strings.Repeat("░", barWidth-done), shortNumber(b.value), shortNumber(b.hi))
}

func shortNumber(x float64) string { return strconv.FormatFloat(x, 'g', 6, 64) }
