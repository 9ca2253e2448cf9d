package replay

import (
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// operations compares the questions, sends and event waits of a workflow with its earlier attempts.
type operations struct {
	journal *calls.Journal   // nil if nothing is compared
	byName  map[string][]int // the indexes into the journal that are still expected, for every known name
	missing map[int]bool
	changed map[int]bool      // like missing, for the operations of different code if those are not owed
	decided []calls.Operation // the rest of calls.Journal.Decided
	waiting []*Operation      // new operations that a strict run holds back
	// byGenerator has those in missing with calls.Operation.ByGenerator.
	byGenerator map[int]bool
	// replacement is the first new operation that was made while something recorded was unmatched.
	replacement *Operation
}

func newOperations(j *calls.Journal, owesChanged bool) operations {
	if j == nil {
		return operations{}
	}
	ops := operations{journal: j, byName: map[string][]int{}, missing: map[int]bool{}, changed: map[int]bool{}, decided: slices.Clone(j.Decided)}
	ops.byGenerator = map[int]bool{}
	for i, o := range j.Operations {
		for _, name := range o.Names {
			indexes := ops.byName[name]
			if o.Expected || o.Changed && owesChanged {
				indexes, ops.missing[i] = append(indexes, i), true
			} else if o.Changed {
				indexes, ops.changed[i] = append(indexes, i), true
			}
			ops.byName[name] = indexes
		}
		if o.ByGenerator && ops.missing[i] {
			ops.byGenerator[i] = true
		}
	}
	return ops
}

// match reports whether an attempt has made the operation before, and stops expecting it.
func (ops *operations) match(o *Operation) (known bool) {
	isSame := func(earlier calls.Operation) bool {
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
			delete(ops.byGenerator, i)
			delete(ops.changed, i)
		}
		if ok {
			known, ops.byName[name] = true, nil
		}
	}
	return known || len(o.Names) == 0
}

// firstMissing returns the oldest unmatched operation of a kind, or of any kind for "", or nil.
func (ops *operations) firstMissing(kind calls.OperationKind) *calls.Operation {
	return ops.oldest(ops.missing, kind)
}

func (ops *operations) oldest(indexes map[int]bool, kind calls.OperationKind) *calls.Operation {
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

// owes reports whether firstOwed would find an operation. It is cheap.
func (ops *operations) owes(isGenerating bool) bool {
	if isGenerating {
		return len(ops.missing) > len(ops.byGenerator)
	}
	return len(ops.missing) > 0
}

// firstOwed returns the oldest unmatched operation, or nil. While a map may be reading a generator, it
// skips the operations of generators, because their number depends on timing.
func (ops *operations) firstOwed(isGenerating bool) *calls.Operation {
	if !ops.owes(isGenerating) {
		return nil
	}
	owed := maps.Clone(ops.missing)
	maps.DeleteFunc(owed, func(i int, _ bool) bool { return isGenerating && ops.byGenerator[i] })
	return ops.oldest(owed, "")
}

// precede reports whether an unmatched operation should have preceded the new call c.
func (ops *operations) precede(c *Call) bool {
	return !c.ContinuesMap && ops.owes(hasGenerator(c.Ahead, c.Sized))
}

func (ops *operations) noteNewCall(c *Call) {
	if ops.replacement == nil && ops.precede(c) {
		ops.replacement = &Operation{call: c}
	}
}
