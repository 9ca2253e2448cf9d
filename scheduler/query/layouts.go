package query

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// WritesLayouts reports whether an attempt of step s may write values with layouts. Outside durable
// runs, the idempotency keys of its calls depend on the format of their arguments, so a step that
// started before the upgrade to state.SchemaLayouts keeps the old format.
func WritesLayouts(v *state.View, s *state.Step, e *state.Execution) bool {
	if e.Attempt == 1 || s.Key == "" || v.Run(e.Run).Durable {
		return true
	}
	first := v.Execution(state.ExecutionID{Run: e.Run, Step: e.Step, Attempt: max(1, e.RecurrenceStart)})
	if first == nil || first.AssignedAt == 0 {
		return true
	}
	for m := range v.Members() {
		if m.Schema4At > first.AssignedAt {
			return false
		}
	}
	return true
}

func sharesObjects(v state.Value) bool { return v.SharesObjects() }

// SharingWarnings returns a warning if a repair, which may be nil, has replaced only some of the
// arguments of step s that share objects.
func SharingWarnings(s *state.Step, repair *state.Repair) []string {
	if repair == nil || !slices.ContainsFunc(s.Arguments, sharesObjects) {
		return nil
	}
	for _, a := range repair.OldArguments {
		if a.Value.SharesObjects() {
			return []string{fmt.Sprintf("Argument %d of %s shared objects with other arguments, which keep the old objects and do not see the new value. If they must, fix the caller and rerun it instead", a.Index+1, s.Target)}
		}
	}
	return nil
}

// ContentSize returns the size of a value in bytes, without the extras that only repeat its content.
func ContentSize(v *state.Value) int64 {
	size := int64(len(v.Data)+len(v.Pickle)) + v.Size
	own, _ := v.SplitExtras()
	isPart, largest := map[int]bool{}, int64(0)
	for _, r := range v.References {
		largest = max(largest, r.Size)
		for _, i := range r.Layout().Parts {
			isPart[i] = true
		}
	}
	for i, r := range v.References {
		if i < len(own) || isPart[i] {
			size += r.Size
		}
	}
	return max(size, largest) // the graph may hold what the JSON omits
}
