package checker

// continues reports whether the execution ended without failing, to continue in its next attempt.
func (e Event) continues() bool { return e.Status == "suspended" || e.Status == "recurred" }

// checkLinks checks that every linked execution points to an existing execution of an identical
// call, and that each chain of links ends at an execution that is not a link.
func checkLinks(h *History, f *checkResult) {
	resolve := h.resolver()
	for _, finals := range h.finalsByNode() {
		byID := map[string]Event{}
		for _, e := range finals {
			byID[e.Execution] = e
		}
		for _, e := range finals {
			linked := e.Status == "cached" || e.Status == "deferred" || e.Status == "spawned"
			if !linked && e.Link == "" {
				continue
			}
			f.countChecked()
			target, known := byID[e.Link]
			switch {
			case !linked || e.Link == "":
				f.addProblem("%s is %s and has the link %q", e.Execution, e.Status, e.Link)
			case !known:
				f.addProblem("%s is %s, and %s does not exist on %s", e.Execution, e.Status, e.Link, e.Node)
			case target.Call != e.Call:
				f.addProblem("%s is %s and links to %s, which is a different call: %s instead of %s", e.Execution, e.Status, e.Link, target.Call, e.Call)
			case byID[resolve(e.Execution)].Link != "":
				f.addProblem("%s is %s, and its links form a cycle", e.Execution, e.Status)
			}
		}
	}
}
