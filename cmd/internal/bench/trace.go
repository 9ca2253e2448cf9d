package bench

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// stages lists the stages of a child call in order.
var stages = []string{"submit_received", "request_queued", "batch_started", "proposed", "committed", "assign_sent",
	"assign_received", "execute_written", "body_result", "result_queued", "result_proposed", "result_committed",
	"outcome_sent", "outcome_delivered"}

// Stage is one row in the latency breakdown of a child call: the median time since the previous
// stage and since the start.
type Stage struct {
	Name    string  `json:"stage"`
	SinceMS float64 `json:"sinceMs"`
	AtMS    float64 `json:"atMs"`
	Samples int     `json:"measured"`
}

// Trace runs a chain and returns the latency breakdown of its calls, from the trace events that the
// nodes recorded.
func (b *Bench) Trace(ctx context.Context) ([]Stage, error) {
	b.logf("trace: %d sequential calls", chainLength)
	run, _, err := b.timeRun(ctx, b.Clients[0], "chain", chainLength)
	if err != nil {
		return nil, err
	}
	durations, offsets := map[string][]time.Duration{}, map[string][]time.Duration{}
	var gaps []time.Duration
	var prevEnd int64
	for step := 2; step <= chainLength+1; step++ {
		events, err := b.events(ctx, fmt.Sprintf("%s:%d:1", run, step))
		if err != nil {
			return nil, err
		}
		begin, end := addStageTimes(events, durations, offsets)
		if prevEnd != 0 && begin != 0 {
			gaps = append(gaps, time.Duration(begin-prevEnd))
		}
		prevEnd = end
	}
	var out []Stage
	for _, name := range stages {
		if n := len(offsets[name]); n > 0 {
			slices.Sort(durations[name])
			slices.Sort(offsets[name])
			out = append(out, Stage{name, ms(percentile(durations[name], 0.5)), ms(percentile(offsets[name], 0.5)), n})
		}
	}
	if len(gaps) > 0 && len(out) > 0 {
		slices.Sort(gaps)
		gap := ms(percentile(gaps, 0.5))
		out = append(out, Stage{nextCall, gap, round(out[len(out)-1].AtMS + gap), len(gaps)})
	}
	return out, nil
}

// nextCall names the stage between the caller receiving a result and making its next call.
const nextCall = "next_call"

// events collects the trace events of an execution from all nodes.
func (b *Bench) events(ctx context.Context, execution string) ([]client.TraceEvent, error) {
	var events []client.TraceEvent
	for _, c := range b.Clients {
		doc, err := c.Trace(ctx, execution)
		if err != nil {
			return nil, fmt.Errorf("read the trace of %s: %w", execution, err)
		}
		events = append(events, doc.Value.Events...)
	}
	return events, nil
}

// addStageTimes adds the stage times of one execution to durations and offsets, and returns its
// first and last timestamps. A stage recorded by several nodes counts once, at its earliest time.
func addStageTimes(events []client.TraceEvent, durations, offsets map[string][]time.Duration) (begin, last int64) {
	first := map[string]int64{}
	for _, e := range events {
		if t, ok := first[e.Stage]; !ok || e.At < t {
			first[e.Stage] = e.At
		}
	}
	for _, name := range stages {
		t, ok := first[name]
		if !ok {
			continue
		}
		if begin == 0 {
			begin, last = t, t
		}
		durations[name] = append(durations[name], time.Duration(t-last))
		offsets[name] = append(offsets[name], time.Duration(t-begin))
		last = t
	}
	return begin, last
}
