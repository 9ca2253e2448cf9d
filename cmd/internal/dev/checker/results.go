package checker

// outcome holds the parts of a result that are compared.
type outcome struct{ status, value string }

func (e Event) outcome() outcome { return outcome{e.Status, e.Value} }

// statusUnfinished is the status that a read returns for a run without a result.
const statusUnfinished = "unfinished"

// statusesWithoutAssignment is the set of statuses that an execution can have without having run on
// a node.
var statusesWithoutAssignment = map[string]bool{"cancelled": true, "cached": true, "deferred": true, "spawned": true}

// checkResults checks that each execution only ever has one result: in the committed stream, on all
// nodes and for all readers.
func checkResults(h *History, f *checkResult) {
	results, assigned := map[string]outcome{}, map[string]bool{}
	for _, e := range h.Commits {
		switch e.Event {
		case "assigned":
			f.countChecked()
			if assigned[e.Execution] {
				f.addProblem("%s is assigned a second time at index %d", e.Execution, e.Index)
			}
			if _, ended := results[e.Execution]; ended {
				f.addProblem("%s is assigned at index %d but already has a result", e.Execution, e.Index)
			}
			assigned[e.Execution] = true
		case "result":
			f.countChecked()
			if previous, ended := results[e.Execution]; ended && previous != e.outcome() {
				f.addProblem("%s has result %v, but a second result %v at index %d", e.Execution, previous, e.outcome(), e.Index)
			}
			if !assigned[e.Execution] && !statusesWithoutAssignment[e.Status] {
				f.addProblem("%s was never assigned but ended as %s at index %d", e.Execution, e.Status, e.Index)
			}
			results[e.Execution] = e.outcome()
		}
	}
	for _, e := range h.Finals {
		f.countChecked()
		if previous, known := results[e.Execution]; known && previous != e.outcome() {
			f.addProblem("%s ended as %v but is %v on %s", e.Execution, previous, e.outcome(), e.Node)
		}
		results[e.Execution] = e.outcome()
	}
	resolve := h.resolver()
	for _, op := range h.Ops {
		if op.Phase != "ok" || op.Op != "result" && op.Op != "get" || op.Status == statusUnfinished || op.Status == "" {
			continue
		}
		execution := op.Execution
		if execution == "" {
			execution = resolve(op.Run + ":1:1")
		}
		f.countChecked()
		if previous, known := results[execution]; known && previous != op.outcome() {
			f.addProblem("%s ended as %v, but %s returned %v (operation %d)", execution, previous, op.Node, op.outcome(), op.ID)
		}
		results[execution] = op.outcome()
	}
}

// checkTermination checks that every execution has a result once the mesh is quiescent.
func checkTermination(h *History, f *checkResult) {
	for _, e := range h.Finals {
		f.countChecked()
		if e.Status == "" {
			f.addProblem("%s has no result on %s", e.Execution, e.Node)
		}
	}
}

// checkHandles checks that the result an execution read from a child is that child's result.
func checkHandles(h *History, f *checkResult) {
	final := map[string]outcome{}
	parent, byID := map[string]string{}, map[string]Event{}
	for _, e := range h.Finals {
		byID[e.Execution] = e
		final[e.Execution], parent[e.Execution] = e.outcome(), e.Parent
	}
	resolve := h.resolver()
	for _, e := range h.Effects {
		if e.Event != "read" {
			continue
		}
		f.countChecked()
		if expected, known := final[resolve(e.Child)]; known && expected != e.outcome() {
			f.addProblem("%s read %v from %s, which ended as %v", e.Execution, e.outcome(), e.Child, expected)
		}
	}
	for _, e := range h.Finals {
		if e.Parent == "" {
			continue
		}
		f.countChecked()
		if call, known := byID[e.Parent]; known && runID(e.Parent) != runID(e.Execution) &&
			(call.Status != "spawned" || stepID(call.Link) != stepID(e.Execution)) {
			f.addProblem("%s has a parent in another run, %s, which did not spawn it", e.Execution, e.Parent)
		}
		if e.Parent == e.Execution || parent[e.Parent] == e.Execution {
			f.addProblem("%s is its own ancestor", e.Execution)
		}
	}
}

// checkDigestsAndFinals checks that digests at the same index are equal and that all nodes have the
// same final state.
func checkDigestsAndFinals(h *History, f *checkResult) {
	type nodeDigest struct{ node, digest string }
	byIndex := map[uint64]nodeDigest{}
	for _, e := range h.Digests {
		f.countChecked()
		if previous, known := byIndex[e.Index]; known && previous.digest != e.Digest {
			f.addProblem("at index %d the digest is %s on %s and %s on %s", e.Index, previous.digest, previous.node, e.Digest, e.Node)
		}
		byIndex[e.Index] = nodeDigest{e.Node, e.Digest}
	}
	byNode := h.finalsByNode()
	if len(byNode) < 2 {
		return
	}
	count := map[string]int{}
	for _, e := range h.Finals {
		count[e.Execution]++
	}
	for id, n := range count {
		f.countChecked()
		if n != len(byNode) {
			f.addProblem("%s is on %d of %d nodes", id, n, len(byNode))
		}
	}
}
