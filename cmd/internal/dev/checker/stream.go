package checker

// checkFencing checks that lost sessions and finished executions do not change the state, and that
// the processes of two attempts do not overlap.
func checkFencing(h *History, f *checkResult) {
	lost, ended := map[string]uint64{}, map[string]uint64{}
	for _, e := range h.Commits {
		f.countChecked()
		if at, isLost := lost[e.Session]; isLost && e.Event != "session_lost" {
			f.addProblem("session %s was lost at index %d, but at index %d it committed event %s for %s", e.Session, at, e.Index, e.Event, e.Execution)
		}
		switch e.Event {
		case "session_lost":
			lost[e.Session] = e.Index
		case "created":
			if at, finished := ended[e.Parent]; finished {
				f.addProblem("%s ended at index %d but created %s at %d", e.Parent, at, e.Execution, e.Index)
			}
		case "result":
			ended[e.Execution] = e.Index
		}
	}
	lifespans := h.lifespans()
	for id, b := range lifespans {
		if b.begin == 0 || attemptNumber(id) < 2 {
			continue
		}
		f.countChecked()
		for earlier, a := range lifespans {
			if stepID(earlier) == stepID(id) && attemptNumber(earlier) < attemptNumber(id) && a.end > b.begin {
				f.addProblem("%s kept running until %d ms after %s started", earlier, (a.end-b.begin)/1e6, id)
			}
		}
	}
}

// Grace is how long, in nanoseconds, a descendant of a cancelled execution may still be observed
// after the cancellation is acknowledged.
const Grace = int64(5e9)

// checkCancellation checks that after a cancellation is acknowledged, no descendant is assigned,
// ends with another outcome, or is observed after Grace.
func checkCancellation(h *History, f *checkResult) {
	parents := map[string]string{}
	for _, e := range h.Finals {
		parents[e.Execution] = e.Parent
	}
	for _, e := range h.Commits {
		if e.Event == "created" {
			parents[e.Execution] = e.Parent
		}
	}
	isWithin := func(id, subject string) bool {
		for n := 0; id != "" && n <= len(parents); n++ {
			if id == subject {
				return true
			}
			id = parents[id]
		}
		return false
	}
	for _, op := range h.Ops {
		if op.Op == "cancel" && op.Phase == "ok" {
			h.checkClientCancellation(op, isWithin, f)
		}
	}
	h.checkCommittedCancellations(isWithin, f)
}

func (h *History) checkClientCancellation(op Operation, isWithin func(id, subject string) bool, f *checkResult) {
	subject := op.Execution
	if subject == "" {
		subject = op.Run + ":1:1"
	}
	f.countChecked()
	for _, e := range h.Effects {
		if e.At > op.At+Grace && isWithin(e.Execution, subject) {
			f.addProblem("%s was cancelled, but %d ms later %s is still running (%s)", subject, (e.At-op.At)/1e6, e.Execution, e.Event)
		}
	}
	for _, e := range h.Finals {
		if isWithin(e.Execution, subject) && e.Status == "" {
			f.addProblem("%s was cancelled, but %s has no result on %s", subject, e.Execution, e.Node)
		}
	}
}

func (h *History) checkCommittedCancellations(isWithin func(id, subject string) bool, f *checkResult) {
	cancelled, ended := map[string]uint64{}, map[string]bool{}
	for _, e := range h.Commits {
		switch e.Event {
		case "cancel":
			f.countChecked()
			cancelled[e.Execution] = e.Index
		case "assigned", "created", "result":
			for subject, at := range cancelled {
				isDescendant := e.Execution != subject && isWithin(e.Execution, subject)
				switch {
				case !isDescendant || e.Index <= at || ended[e.Execution]:
				case e.Event == "result" && e.Status == "cancelled":
				case e.Event == "created" && attemptNumber(e.Execution) > 1: // a rerun
				default:
					f.addProblem("%s was cancelled at index %d, but index %d has %s %s for %s", subject, at, e.Index, e.Event, e.Status, e.Execution)
				}
			}
			ended[e.Execution] = ended[e.Execution] || e.Event == "result"
		}
	}
}
