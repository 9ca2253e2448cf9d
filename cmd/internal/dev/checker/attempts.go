package checker

import (
	"maps"
	"slices"
)

// checkAtMostOnce checks that no execution ran twice, that no linked execution ran, and that no
// step ran more times than it has attempts.
func checkAtMostOnce(h *History, f *checkResult) {
	starts := map[string][]Event{}
	for _, e := range h.Effects {
		if e.Event == "start" {
			f.countChecked()
			starts[e.Execution] = append(starts[e.Execution], e)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(starts)) {
		if startEvents := starts[id]; id != "" && len(startEvents) > 1 {
			f.addProblem("%s ran %d times: on %s (pid %d) and on %s (pid %d)", id, len(startEvents), startEvents[0].Node, startEvents[0].PID, startEvents[1].Node, startEvents[1].PID)
		}
	}
	allowed, startCounts := map[string]int{}, map[string]int{}
	for _, e := range h.Finals {
		if startEvents := starts[e.Execution]; e.Link != "" && len(startEvents) > 0 {
			f.addProblem("%s ran on %s (pid %d), although it is %s and has the outcome of %s", e.Execution, startEvents[0].Node, startEvents[0].PID, e.Status, e.Link)
		}
		step := stepID(e.Execution)
		allowed[step] = max(allowed[step], attemptNumber(e.Execution))
	}
	for id := range starts {
		startCounts[stepID(id)]++
	}
	for _, step := range slices.Sorted(maps.Keys(startCounts)) {
		if n, known := allowed[step]; known && startCounts[step] > n {
			f.addProblem("step %s has %d attempts but ran %d times", step, n, startCounts[step])
		}
	}
}

// lifespan is the interval during which the process of an execution was observed.
type lifespan struct {
	begin, end int64 // end is 0 if no end was observed
}

func (h *History) lifespans() map[string]lifespan {
	out := map[string]lifespan{}
	for _, e := range h.Effects {
		b := out[e.Execution]
		switch e.Event {
		case "start":
			b.begin = e.At
		case "end":
			b.end = e.At
		default:
			b.end = max(b.end, e.At)
		}
		out[e.Execution] = b
	}
	return out
}

// checkAttempts checks that attempts are numbered without gaps, stay within the limit, do not start
// early, and never follow a value, a link or a cancellation, except for reruns.
func checkAttempts(h *History, f *checkResult) {
	reruns := map[string]int{}
	for _, op := range h.Ops {
		if op.Op == "rerun" && op.Phase != "fail" {
			reruns[op.Step]++
		}
	}
	steps := map[string]map[int]Event{}
	for _, e := range h.Finals {
		if steps[stepID(e.Execution)] == nil {
			steps[stepID(e.Execution)] = map[int]Event{}
		}
		steps[stepID(e.Execution)][attemptNumber(e.Execution)] = e
	}
	lifespans := h.lifespans()
	for _, step := range slices.Sorted(maps.Keys(steps)) {
		f.countChecked()
		attempts, unexpected := steps[step], 0
		for n := 1; n <= len(attempts); n++ {
			e, exists := attempts[n]
			if !exists {
				f.addProblem("step %s has %d attempts, but attempt %d is missing", step, len(attempts), n)
				break
			}
			next, hasNext := attempts[n+1]
			if !hasNext {
				continue
			}
			if e.Status == "value" || e.Status == "cancelled" || e.Link != "" {
				unexpected++
			}
			if e.continues() {
				e.Backoff = 0 // backoff applies only to failures
			}
			a, b := lifespans[e.Execution], lifespans[next.Execution]
			if a.end != 0 && b.begin != 0 && b.begin < a.end+e.Backoff*1e6 && reruns[step] == 0 {
				f.addProblem("%s started %d ms after %s ended, but the backoff is %d ms", next.Execution, (b.begin-a.end)/1e6, e.Execution, e.Backoff)
			}
		}
		if unexpected > reruns[step] {
			f.addProblem("step %s was retried %d times after a value, a link or a cancellation, but rerun %d times", step, unexpected, reruns[step])
		}
	}
}
