package agent

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler"
)

// operations compares the questions, sends and event waits of a workflow with its earlier attempts.
type operations struct {
	journal *scheduler.Journal // nil if nothing is compared
	byName  map[string][]int   // the indexes into the journal that are still expected, for every known name
	missing map[int]bool
	changed map[int]bool          // like missing, for the operations of different code
	decided []scheduler.Operation // the rest of scheduler.Journal.Decided
	waiting []*operation          // new operations that a strict run holds back
	timer   Timer
	// replacement is the first new operation that was made while something recorded was unmatched.
	replacement *operation
}

// operation is a request with the function that sends it. send requires a.mu.
type operation struct {
	scheduler.Operation
	pyexec.OperationHints
	send     func()
	accepted bool  // by a user, whatever it may contradict
	call     *call // set instead of the other fields if it is a call
}

func newOperations(j *scheduler.Journal) operations {
	if j == nil {
		return operations{}
	}
	ops := operations{journal: j, byName: map[string][]int{}, missing: map[int]bool{}, changed: map[int]bool{}, decided: slices.Clone(j.Decided)}
	for i, o := range j.Operations {
		for _, name := range o.Names {
			indexes := ops.byName[name]
			if o.Expected {
				indexes, ops.missing[i] = append(indexes, i), true
			} else if o.Changed {
				indexes, ops.changed[i] = append(indexes, i), true
			}
			ops.byName[name] = indexes
		}
	}
	return ops
}

// match reports whether an attempt has made the operation before, and stops expecting it.
func (ops *operations) match(o *operation) (known bool) {
	isSame := func(earlier scheduler.Operation) bool {
		return slices.ContainsFunc(earlier.Names, func(name string) bool { return slices.Contains(o.Names, name) })
	}
	if len(ops.decided) > 0 && isSame(ops.decided[0]) { // the usual case, in constant time
		ops.decided = ops.decided[1:]
	} else {
		ops.decided = slices.DeleteFunc(ops.decided, isSame)
	}
	for _, name := range o.Names {
		indexes, ok := ops.byName[name]
		for _, i := range indexes {
			delete(ops.missing, i)
			delete(ops.changed, i)
		}
		if ok {
			known, ops.byName[name] = true, nil
		}
	}
	return known || len(o.Names) == 0
}

// firstMissing returns the oldest unmatched operation of a kind, or of any kind for "", or nil.
func (ops *operations) firstMissing(kind scheduler.OperationKind) *scheduler.Operation {
	return ops.oldest(ops.missing, kind)
}

func (ops *operations) oldest(indexes map[int]bool, kind scheduler.OperationKind) *scheduler.Operation {
	first := -1
	for i := range indexes {
		if (first < 0 || i < first) && (kind == "" || ops.journal.Operations[i].Kind == kind) {
			first = i
		}
	}
	if first < 0 {
		return nil
	}
	return &ops.journal.Operations[first]
}

// precede reports whether an unmatched operation should have preceded the new call c. How many
// operations the iterable of a map has made depends on timing.
func (ops *operations) precede(c *call) bool {
	return len(ops.missing) > 0 && len(c.Ahead) == 0 && !c.ContinuesMap
}

func (ops *operations) noteNewCall(c *call) {
	if ops.replacement == nil && ops.precede(c) {
		ops.replacement = &operation{call: c}
	}
}

// failIfHeldByOperation fails the execution if only unmatched operations hold back a call, and
// reports whether it did so. It is called only from the effects queue.
func (e *execution) failIfHeldByOperation() bool {
	e.a.mu.Lock()
	h := e.history
	if h == nil || len(h.held) == 0 || h.inflight > 0 || len(h.unmatched) > 0 || !h.operations.precede(h.held[0]) {
		e.a.mu.Unlock()
		return false
	}
	o := &operation{call: h.held[0]}
	e.a.mu.Unlock()
	msg := e.describeReplacement(o)
	if msg != "" {
		e.failStrict(msg + " The new call was not started.")
	}
	return msg != ""
}

// replacedBy returns the recorded operation, or else the step of the recorded call, that a new
// operation may replace. Beside other coroutines, only an operation of the same kind counts.
func (h *history) replacedBy(o *operation) (*scheduler.Operation, int) {
	if h.operations.journal.Task != 0 {
		return nil, 0
	}
	if recorded := h.operations.firstMissing(o.Kind); recorded != nil || o.Concurrent || o.ContinuesMap || o.call != nil {
		return recorded, 0
	}
	if recorded := h.operations.firstMissing(""); recorded != nil && len(o.Ahead) == 0 {
		return recorded, 0
	}
	return nil, h.firstUnmatched(func(target string) bool { return !slices.Contains(o.Ahead, target) })
}

func (h *history) mayReplace(o *operation) bool {
	recorded, step := h.replacedBy(o)
	return recorded != nil || step != 0
}

// contradictedBy returns the decision that a new operation may contradict, or nil.
func (h *history) contradictedBy(o *operation) *scheduler.Operation {
	if o.accepted || o.ContinuesMap {
		return nil
	}
	return h.contradicted(false)
}

// sendOperation sends a request for a question or an event. In a strict run, a new one is held back
// while it may replace something recorded.
func (e *execution) sendOperation(r scheduler.Request, hints pyexec.OperationHints, done func(scheduler.Reply)) {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	o, h := &operation{OperationHints: hints, send: func() { e.sendRequestLocked(r, e.stopIfMoved(done)) }}, e.history
	if h == nil || h.operations.journal == nil {
		o.send()
		return
	}
	switch r := r.(type) {
	case *scheduler.SubmitInput:
		o.Operation = h.operations.journal.Question(r)
	case *scheduler.EmitEvent:
		o.Operation = h.operations.journal.Send(r)
	case *scheduler.AwaitEvent:
		o.Operation = scheduler.EventWait(r.Key)
	}
	h.blockedOn, o.accepted = nil, h.acceptsOperation(e.assign.Target, o)
	if h.operations.match(o) {
		o.send()
		e.releaseLocked()
	} else {
		h.operations.waiting = append(h.operations.waiting, o)
	}
	e.releaseOperationsLocked()
}

// releaseOperationsLocked sends the new operations that need not wait, once the calls before them
// have been matched. It fails the execution if the others stay held.
func (e *execution) releaseOperationsLocked() {
	h, ops := e.history, &e.history.operations
	if len(ops.waiting) == 0 || h.inflight > 0 && len(h.unmatched)+len(ops.decided) > 0 {
		return
	}
	if ops.timer != nil {
		ops.timer.Stop()
	}
	ops.waiting = slices.DeleteFunc(ops.waiting, func(o *operation) bool {
		if h.contradictedBy(o) != nil {
			if h.strict && !o.Unordered {
				return false
			}
			h.mayHaveDiverged = true
		}
		if h.mayReplace(o) {
			if h.strict && !o.Unordered {
				return false
			}
			if ops.replacement == nil {
				ops.replacement = o
			}
		}
		o.send()
		return true
	})
	if len(ops.waiting) == 0 {
		return
	}
	o, wait := ops.waiting[0], holdTimeout
	if o.Blocks {
		wait = 0
	}
	ops.timer = e.a.AfterFunc(wait, func() {
		e.do(func() {
			if msg := e.describeReplacement(o); msg != "" {
				e.failStrict(msg + " The new operation was not started.")
			} else {
				e.failIfContradicting(o)
			}
		})
	})
}

// failIfContradicting fails the execution if a decision still holds back an operation. It is called
// only from the effects queue.
func (e *execution) failIfContradicting(o *operation) {
	e.a.mu.Lock()
	decided, held := e.history.contradictedBy(o), slices.Contains(e.history.operations.waiting, o)
	e.a.mu.Unlock()
	if decided != nil && held {
		e.failChanged(e.describeContradiction(decided, formatOperation(o.Operation), operationHash(e.assign.Target, o)))
	}
}

// warnIfReplaced warns if a new operation has replaced a recorded operation or call. It is called
// only from the effects queue.
func (e *execution) warnIfReplaced() {
	var o *operation
	e.a.mu.Lock()
	if e.history != nil {
		o = e.history.operations.replacement
	}
	e.a.mu.Unlock()
	if o == nil {
		return
	}
	if msg := e.describeReplacement(o); msg != "" && e.history.strict {
		e.warn(msg)
	} else if msg != "" {
		e.warn(msg + " With strict=True, the run fails before such an operation starts.")
	}
}

// describeReplacement shows a new operation and what it replaces, or returns "" if nothing is missing.
func (e *execution) describeReplacement(o *operation) string {
	e.a.mu.Lock()
	recorded, step := e.history.replacedBy(o)
	before, finished := e.history.unmatched[step], e.reported || e.ended
	e.a.mu.Unlock()
	if finished || recorded == nil && step == 0 {
		return ""
	}
	if recorded != nil {
		before = formatOperation(*recorded)
	} else if calls := e.readCalls(step); calls != nil {
		before = preview.Call(calls.Recorded.Target, calls.Recorded.Arguments)
	}
	now, detail := formatOperation(o.Operation), ""
	if o.call != nil {
		now = preview.Call(o.call.Target, o.call.Arguments)
	} else if before == now {
		detail = "They differ in a part that is not shown, such as an idempotency key or a large value.\n"
	}
	return fmt.Sprintf("%s is not deterministic: on replay, it made a new operation in place of an earlier one.\n  before: %s\n  now:    %s\n%s%s",
		e.assign.Target, before, now, detail, determinismAdvice)
}

func formatOperation(o scheduler.Operation) string {
	text := fmt.Sprintf("%s(%q)", o.Kind, o.Subject)
	if len(o.Values) > 0 {
		return preview.Call(text, o.Values)
	}
	return text
}
