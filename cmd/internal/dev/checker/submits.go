package checker

import (
	"cmp"
	"maps"
	"slices"
)

// finalsByNode returns the final state of each node.
func (h *History) finalsByNode() map[string][]Event {
	out := map[string][]Event{}
	for _, e := range h.Finals {
		out[e.Node] = append(out[e.Node], e)
	}
	return out
}

// checkAcknowledged checks that every acknowledged run is in the final state of every node.
func checkAcknowledged(h *History, f *checkResult) {
	for node, finals := range h.finalsByNode() {
		runs := map[string]bool{}
		for _, e := range finals {
			runs[runID(e.Execution)] = true
		}
		for _, op := range h.Ops {
			if op.Op != "submit" || op.Phase != "ok" {
				continue
			}
			f.countChecked()
			if !runs[op.Run] {
				f.addProblem("run %s was acknowledged by %s (operation %d) but is missing on %s", op.Run, op.Node, op.ID, node)
			}
		}
	}
}

// checkCauses checks that every run comes from a submission or a workflow call, every child from
// its parent, and every later attempt from a rerun, retry, suspension or recurrence.
func checkCauses(h *History, f *checkResult) {
	acknowledged, inDoubt := map[string]bool{}, 0
	reruns := map[string]int{}
	for _, op := range h.Ops {
		switch {
		case op.Op == "submit" && op.Phase == "ok":
			acknowledged[op.Run] = true
		case op.Op == "submit" && op.Phase == "info":
			inDoubt++
		case op.Op == "rerun" && op.Phase != "fail":
			reruns[op.Step]++
		}
	}
	hasSubmits := len(acknowledged) > 0 || inDoubt > 0
	for node, finals := range h.finalsByNode() {
		known, unknown, called, continued := map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]int{}
		for _, e := range finals {
			known[e.Execution] = true
			if e.continues() {
				continued[stepID(e.Execution)]++
			}
		}
		for _, e := range finals {
			f.countChecked()
			called[runID(e.Execution)] = called[runID(e.Execution)] || e.Parent != "" && runID(e.Parent) != runID(e.Execution)
			if hasSubmits && !acknowledged[runID(e.Execution)] {
				unknown[runID(e.Execution)] = true
			}
			if e.Parent != "" && !known[e.Parent] {
				f.addProblem("%s has %s, whose parent %s does not exist", node, e.Execution, e.Parent)
			}
			maxAttempts := (1+e.Retries)*(1+continued[stepID(e.Execution)]) + reruns[stepID(e.Execution)]
			if attemptNumber(e.Execution) > maxAttempts && e.Retries >= 0 {
				f.addProblem("%s has %s, which was never requested: %d retries, %d suspensions or recurrences, %d reruns", node, e.Execution,
					e.Retries, continued[stepID(e.Execution)], reruns[stepID(e.Execution)])
			}
		}
		maps.DeleteFunc(unknown, func(run string, _ bool) bool { return called[run] })
		if len(unknown) > inDoubt {
			f.addProblem("%s has %d runs that were not acknowledged, but only %d submissions are in doubt: %v", node, len(unknown), inDoubt,
				slices.Sorted(maps.Keys(unknown)))
		}
	}
}

// checkKeys checks that all acknowledged submissions with the same idempotency key within 24 h
// return the same run, regardless of which came first.
func checkKeys(h *History, f *checkResult) {
	const day = 24 * 60 * 60 * int64(1e9)
	type firstSubmit struct {
		run string
		at  int64
	}
	keys := map[string]firstSubmit{}
	for _, op := range slices.SortedFunc(slices.Values(h.Ops), func(a, b Operation) int { return cmp.Compare(a.Begin, b.Begin) }) {
		if op.Op != "submit" || op.Key == "" || op.Phase != "ok" {
			continue
		}
		f.countChecked()
		k, known := keys[op.Key]
		if !known || op.Begin-k.at > day {
			keys[op.Key] = firstSubmit{op.Run, op.Begin}
			continue
		}
		if k.run != op.Run {
			f.addProblem("key %q returned run %s, but then run %s for operation %d", op.Key, k.run, op.Run, op.ID)
		}
	}
	// A submission in doubt must not have created a second run for its key.
	created := map[string]map[string]bool{}
	keyByToken := map[string]string{}
	for _, op := range h.Ops {
		if op.Op == "submit" && op.Key != "" && op.Token != "" {
			keyByToken[op.Token] = op.Key
		}
	}
	for _, e := range h.Finals {
		if key := keyByToken[e.Token]; e.Parent == "" && key != "" {
			if created[key] == nil {
				created[key] = map[string]bool{}
			}
			created[key][runID(e.Execution)] = true
		}
	}
	for key, runs := range created {
		f.countChecked()
		if len(runs) > 1 && keys[key].at+day > 0 {
			f.addProblem("key %q created %d runs: %v", key, len(runs), slices.Sorted(maps.Keys(runs)))
		}
	}
}
