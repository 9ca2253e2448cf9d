package checker

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// runState is the state of a run as seen by its readers.
type runState struct {
	exists bool
	// ended is set once the run has a result. outcome is empty until the first read reveals it.
	ended   bool
	outcome outcome
}

// runModel models one run: submit creates it, it eventually finishes or is cancelled, and its
// outcome never changes afterward.
var runModel = porcupine.Model{
	Init: func() any { return runState{} },
	Step: func(s, in, _ any) (bool, any) { return stepRun(s.(runState), in.(Operation)) },
}

func stepRun(s runState, op Operation) (bool, runState) {
	switch op.Op {
	case "submit":
		s.exists = true
		return true, s
	case "cancel":
		if op.Phase == "info" && !s.exists {
			return true, s
		}
		s.ended = s.ended || s.exists && !op.MayCleanUp
		return s.exists, s
	}
	switch {
	case op.Error == "not_found":
		return !s.exists, s
	case !s.exists:
		return false, s
	case op.Status == statusUnfinished:
		return !s.ended, s
	case s.outcome == outcome{}:
		s.ended, s.outcome = true, op.outcome()
		return true, s
	default:
		return s.outcome == op.outcome(), s
	}
}

// checkLinearizable partitions the operations by run and checks each partition with porcupine.
// Stale reads only need to be monotonic per client.
func checkLinearizable(h *History, f *checkResult) {
	runs := map[string][]porcupine.Operation{}
	reran, submitted := map[string]bool{}, map[string]bool{}
	for _, op := range h.Ops {
		if op.Op == "rerun" && strings.HasSuffix(op.Step, ":1") {
			reran[runID(op.Step)] = true // the model does not cover changing outcomes
		}
		if op.Op == "submit" && op.Phase == "ok" {
			submitted[op.Run] = true
		}
	}
	for _, op := range h.Ops {
		run := op.Run
		if run == "" {
			run = runID(op.Execution)
		}
		if run == "" || op.Stale || !constrainsOrder(op) {
			continue
		}
		runs[run] = append(runs[run], porcupine.Operation{Input: op, Call: op.Begin, Return: op.At})
	}
	for _, run := range slices.Sorted(maps.Keys(runs)) {
		if reran[run] || !submitted[run] {
			continue
		}
		f.countChecked()
		switch porcupine.CheckOperationsTimeout(runModel, dropLateSubmits(runs[run]), 20*time.Second) {
		case porcupine.Illegal:
			f.addProblem("the reads of run %s are not linearizable", run)
		case porcupine.Unknown:
			f.addProblem("the reads of run %s could not be checked within 20 s", run)
		}
	}
	h.checkMonotonicReads(f)
}

// constrainsOrder reports whether op constrains the order. Failed reads do not, except for
// not_found.
func constrainsOrder(op Operation) bool {
	switch op.Op {
	case "submit":
		return op.Phase == "ok"
	case "cancel":
		return op.Phase != "fail" && (op.Execution == "" || op.Execution == op.Run+":1:1")
	case "get", "result":
		return op.Phase == "ok" || op.Phase == "fail" && op.Error == "not_found"
	}
	return false
}

// dropLateSubmits filters multiple acknowledged submissions of one run (with the same key, or
// retried), keeping only those that could have created it.
func dropLateSubmits(ops []porcupine.Operation) []porcupine.Operation {
	first := unboundedEnd
	for _, op := range ops {
		if op.Input.(Operation).Op == "submit" {
			first = min(first, op.Return)
		}
	}
	return slices.DeleteFunc(ops, func(op porcupine.Operation) bool {
		return op.Input.(Operation).Op == "submit" && op.Call > first
	})
}

// checkMonotonicReads checks that no read is older than one that the same client completed before
// starting it.
func (h *History) checkMonotonicReads(f *checkResult) {
	reads := map[string][]Operation{}
	for _, op := range h.Ops {
		if op.Phase == "ok" && op.Index != 0 && op.Client != "" {
			reads[op.Client] = append(reads[op.Client], op)
		}
	}
	for _, client := range slices.Sorted(maps.Keys(reads)) {
		byEnd := slices.Clone(reads[client])
		slices.SortFunc(byEnd, func(a, b Operation) int { return cmp.Compare(a.At, b.At) })
		slices.SortFunc(reads[client], func(a, b Operation) int { return cmp.Compare(a.Begin, b.Begin) })
		var newest Operation
		for _, op := range reads[client] {
			f.countChecked()
			for ; len(byEnd) > 0 && byEnd[0].At < op.Begin; byEnd = byEnd[1:] {
				if byEnd[0].Index > newest.Index {
					newest = byEnd[0]
				}
			}
			if op.Index < newest.Index {
				f.addProblem("client %s read index %d (operation %d) after index %d (operation %d)", client, op.Index, op.ID, newest.Index, newest.ID)
			}
		}
	}
}
