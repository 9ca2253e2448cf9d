package replay

import (
	"os"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/mutation"
)

func TestDetectsMutations(t *testing.T) { mutationSuite.CheckCaught(t) }

// TestMutationsNamePassingTests runs the tests that catch the bugs, without the bugs.
func TestMutationsNamePassingTests(t *testing.T) { mutationSuite.CheckPass(t) }

// TestMutationsMatchSource fails when a mutation no longer matches the source code.
func TestMutationsMatchSource(t *testing.T) { mutationSuite.CheckSource(t) }

func TestMutationsCompile(t *testing.T) {
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("slow test: set COFLUX_SLOW=1 to run it")
	}
	mutationSuite.CheckTypes(t)
}

var mutationSuite = mutation.Suite{
	Packages:     []string{"./scheduler/replay"},
	DefaultTests: "StrictSimulator",
	Env:          []string{"COFLUX_STRICT_SEEDS=1000"},
	Bugs: []mutation.Bug{
		{"a changed argument repeats a passed call", "ContinuedAfterChange", "scheduler/replay/changed.go",
			"return c.byTarget[newCall.Target] > 0 ||", "return false ||"},
		{"a renamed task repeats the items of a map", "RenamedMap", "scheduler/replay/changed.go",
			" || c.gone > 0", ""},
		{"another task replaces one with once=", "ContinuedAfterChange", "scheduler/replay/changed.go",
			"n > 0 && newCall", "n < 0 && newCall"},
		{"an inlined task repeats its calls", "ContinuedAfterChange", "scheduler/replay/changed.go",
			"c.byTarget[target] += n", "_ = target"},
		{"an extracted task repeats a call", "ContinuedAfterChange", "scheduler/replay/calls.go",
			"c.Unmatched = ", "_ = "},
		{"a random argument repeats a call", "", "scheduler/replay/rule.go", "return n > 0 ||", "return false ||"},
		{"an early return succeeds", "", "scheduler/replay/rule.go", "found != nil && a.Strict {", "found != nil && false {"},
		{"a failed call with an effect is not owed", "Rule$", "scheduler/replay/owed.go",
			"call.Owed || (h.Strict && !call.Passed)", "false"},
		{"a change releases the earlier calls", "", "scheduler/replay/owed.go", " || (h.Strict && !call.Passed)", ""},
		{"a passed call is owed", "ContinuedAfterChange", "scheduler/replay/owed.go", " && !call.Passed", ""},
		{"a stop counts as progress before the upgrade", "ChangeAfterUpgrade", "scheduler/migrate/history.go",
			" || slices.Contains(h.Observations, calls.OwesAll)", ""},
		{"the later items of a new map start", "", "scheduler/replay/calls.go", "a.undecided[c.Target] > 0", "false"},
		{"a map hides the other calls of its task", "", "scheduler/replay/rule.go", "n -= a.owed.laterItems[target]", "n -= a.owed.byTarget[target]"},
		{"a reused call loses its effects when it fails", "ReusedCallThatFails", "scheduler/query/stops.go",
			"s.Reuses != 0;", "false;"},
		{"an orphan repeats a call", "OrphanRaces", "scheduler/calls/moved.go",
			"|| racesWithOrphan(d, c, s, change)", ""},
		{"a reused result goes to a call before its own", "ReuseWithVaryingArguments", "scheduler/replay/reuse.go", "own.Original != 0 {", "false {"},
		{"a reused result goes to any held call", "ReuseGoesToShownCall", "scheduler/replay/reuse.go", "cmp.Or(a.reusable[0].OnlyFor, a.reusable[0].Shown)", "cmp.Or(a.reusable[0].OnlyFor)"},
		{"a call stays passed after its replay", "PassedCallIsOwed", "scheduler/calls/history_changes.go",
			"Owed: isOwed, ", ""},
		{"a reworded question is asked again", "ContinuedAfterChange", "scheduler/replay/operations.go",
			"(contradicts || replaces)", "replaces"},
		{"a random question is asked again", "", "scheduler/replay/operations.go", "(contradicts || replaces)", "contradicts"},
		{"held calls are never released", "", "scheduler/replay/holds.go", "if a.holds(c) {", "if true {"},
		{"a replayed operation releases no call", "ReplayedOperationReleasesCall", "scheduler/replay/operations.go", "\t\ta.releaseCalls(&d)\n", ""},
		{"a replayed call releases no operation", "", "scheduler/replay/calls.go", "\ta.releaseOperations(&d)\n", ""},
		{"a reused call runs again", "", "scheduler/replay/reuse.go", "c.Replay.Reuse = slices.Delete(a.held, i, i+1), earlier.Step", "c.Replay.Accepted = slices.Delete(a.held, i, i+1), true"},
		{"a caller handles its callee's stop", "ContinuedAfterChange", "scheduler/replay/rule.go",
			"a.Strict && r.Error != nil", "false"},
	},
}
