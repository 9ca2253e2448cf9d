//go:build e2e

package replay

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/mutation"
)

// TestDetectsMutations checks that TestLedger fails when any replay rule is removed.
func TestDetectsMutations(t *testing.T) {
	for _, m := range mutations {
		suite := mutationSuite(m.bug)
		suite.Env = []string{"COFLUX_LEDGER_SEEDS=" + seedOf(m.construct)}
		suite.CheckCaught(t)
	}
}

// TestMutationsNamePassingTests runs the programs that catch the bugs, without the bugs.
func TestMutationsNamePassingTests(t *testing.T) {
	t.Parallel()
	suite, seeds := mutationSuite(), []string{}
	for _, m := range mutations {
		suite.Bugs, seeds = append(suite.Bugs, m.bug), append(seeds, seedOf(m.construct))
	}
	suite.Env = []string{"COFLUX_LEDGER_SEEDS=" + strings.Join(seeds, ",")}
	suite.CheckPass(t)
}

// seedOf returns the seed of the first program that starts with a construct.
func seedOf(name string) string {
	return strconv.Itoa(slices.IndexFunc(constructs(), func(c construct) bool { return c.name == name }))
}

// TestMutationsMatchSource fails when a mutation no longer matches the source code.
func TestMutationsMatchSource(t *testing.T) {
	for _, m := range mutations {
		mutationSuite(m.bug).CheckSource(t)
		if !slices.ContainsFunc(constructs(), func(c construct) bool { return c.name == m.construct }) {
			t.Errorf("mutation %q names the construct %q, which does not exist", m.bug[0], m.construct)
		}
	}
}

func TestMutationsCompile(t *testing.T) {
	suite := mutationSuite()
	for _, m := range mutations {
		suite.Bugs = append(suite.Bugs, m.bug)
	}
	suite.CheckTypes(t)
}

func mutationSuite(bugs ...mutation.Bug) mutation.Suite {
	return mutation.Suite{Packages: []string{"./cmd/internal/dev/e2e/replay"}, DefaultTests: "Ledger$", Bugs: bugs}
}

const sdkDir = "pyexec/sdk/coflux/"

// mutations are the injected bugs, each with the construct whose program must catch it.
var mutations = []struct {
	construct string
	bug       mutation.Bug
}{
	{"select", mutation.Bug{"the winner is not recorded", "", sdkDir + "_durable/_history.py", `self.add("winner", keys[winner][1])`, "pass"}},
	{"poll", mutation.Bug{"an empty poll is not recorded", "", sdkDir + "_durable/_history.py", `self.add("empty", key[1], 1)`, "pass"}},
	{"as_completed", mutation.Bug{"the order of results is not recorded", "", sdkDir + "_durable/_event_order.py", "        if self._is_contended():\n", "        if self._is_contended() and event.kind != 'result':\n"}},
	{"wait_for", mutation.Bug{"a timer is not recorded", "", sdkDir + "_durable/_event_order.py", "        if self._is_contended():\n", "        if self._is_contended() and event.kind != 'timer':\n"}},
	{"caught error", mutation.Bug{"a failure is not replayed", "", "scheduler/core/durable.go", "next.ReplayFrom = cmp.Or(e.ReplayFrom, e.Attempt)", "next.ReplayFrom = 0 * cmp.Or(e.ReplayFrom, e.Attempt)"}},
	{"now", mutation.Bug{"the time is not replayed", "", sdkDir + "_durable/_history.py", `self._replay("now", "") or `, ""}},
	{"state", mutation.Bug{"a peek is not replayed", "", sdkDir + "_state.py", `"replays": recorded or 0`, `"replays": 0`}},
	{"sleep", mutation.Bug{"a sleep restarts on replay", "", sdkDir + "_durable/_history.py", `if observation := self._replay("sleep", key):`, "if observation := None:"}},
	{"checkpointed while", mutation.Bug{"a checkpoint does not complete an iteration", "", sdkDir + "_durable/_iterations.py", "events, self._expiring = self._expiring + self._take(frame, block, indexed), []", "events = []"}},
}
