package runview

import (
	"context"
	"fmt"
	"regexp"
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
	mu                 sync.Mutex // guards the fields below
	latest             map[string]map[string]client.MetricPoint
	definitions        map[string]map[string]client.MetricDefinition
	missingDefinitions bool // a point arrived for a metric that is not in definitions
}

// FollowProgress tracks a run's progress until ctx is done; join blocks until it has stopped. If
// the connection fails, the only effect is that no bars are shown.
func FollowProgress(ctx context.Context, c *client.Client, workspace, run string) (pr *Progress, join func()) {
	pr = &Progress{latest: map[string]map[string]client.MetricPoint{}, definitions: map[string]map[string]client.MetricDefinition{}}
	var wg sync.WaitGroup
	wg.Go(func() {
		_ = c.FollowMetrics(ctx, client.MetricQuery{Run: run}, func(points []client.MetricPoint) error {
			pr.add(points)
			return nil
		})
	})
	wg.Go(func() {
		for wait.Sleep(ctx, definitionsInterval/4) == nil {
			if !pr.needsDefinitions() {
				continue
			}
			if doc, err := c.Run(ctx, workspace, run); err == nil {
				pr.updateDefinitions(&doc.Value)
			}
			if wait.Sleep(ctx, definitionsInterval) != nil {
				return
			}
		}
	})
	return pr, wg.Wait
}

func (pr *Progress) needsDefinitions() bool {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	missing := pr.missingDefinitions
	pr.missingDefinitions = false
	return missing
}

func (pr *Progress) add(points []client.MetricPoint) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	for _, p := range points {
		byKey := pr.latest[p.ExecutionID]
		if byKey == nil {
			byKey = map[string]client.MetricPoint{}
			pr.latest[p.ExecutionID] = byKey
		}
		if old, ok := byKey[p.Key]; !ok || p.At >= old.At {
			byKey[p.Key] = p
		}
		if _, ok := pr.definitions[p.ExecutionID][p.Key]; !ok {
			pr.missingDefinitions = true
		}
	}
}

func (pr *Progress) updateDefinitions(doc *client.Run) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	for _, s := range doc.Steps {
		for _, e := range s.Executions {
			pr.definitions[e.ExecutionID] = e.Metrics
		}
	}
}

// loopNumber matches the suffix with which Python distinguishes loops that have the same name.
var loopNumber = regexp.MustCompile(` #[0-9]+$`)

// bars returns the progress bars of an execution, sorted by key: one for each progress metric that
// has an upper bound. Of the numbered loops and maps, only the latest has one.
func (pr *Progress) bars(execution string) (out []bar) {
	if pr == nil {
		return nil
	}
	pr.mu.Lock()
	defer pr.mu.Unlock()
	latestLoop := ""
	for key, p := range pr.latest[execution] {
		if loopNumber.MatchString(key) && (latestLoop == "" || p.At > pr.latest[execution][latestLoop].At) {
			latestLoop = key
		}
	}
	for key, d := range pr.definitions[execution] {
		if loopNumber.MatchString(key) && key != latestLoop {
			continue
		}
		p, ok := pr.latest[execution][key]
		if !ok || !d.Progress || d.Upper == nil {
			continue
		}
		current := bar{key: loopNumber.ReplaceAllString(key, ""), value: p.Value, hi: *d.Upper}
		if d.Lower != nil {
			current.lo = *d.Lower
		}
		if current.hi > current.lo {
			out = append(out, current)
		}
	}
	slices.SortFunc(out, func(a, b bar) int { return strings.Compare(a.key, b.key) })
	return out
}

// text formats the bar as "key ████░░░░ 4/8". The default key, "progress", is omitted.
func (b bar) text() string {
	filled := int(max(0, min(1, (b.value-b.lo)/(b.hi-b.lo))) * barWidth)
	name := ""
	if b.key != "progress" {
		name = b.key + " "
	}
	return fmt.Sprintf("%s%s%s %s/%s", name, strings.Repeat("█", filled), strings.Repeat("░", barWidth-filled), shortNumber(b.value), shortNumber(b.hi))
}

func shortNumber(x float64) string { return strconv.FormatFloat(x, 'g', 6, 64) }
