package core

import (
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// largeContents says, in users' terms, what makes the rows of some tables large. Schedules come
// first, because the definition of their workflow has a copy of them.
var largeContents = []struct {
	tables       []state.Table
	what, remedy string
}{
	{[]state.Table{state.TableSchedules}, "schedules and their arguments",
		"Pass a key instead of large arguments, or create the schedules with Client.set_schedule() instead of declaring them in code"},
	{[]state.Table{state.TableWorkflows, state.TableDeployments, state.TableOldVersions, state.TableCodeMoves, state.TableReleases}, "the definitions of workflows",
		"Shorten their docstrings, default values and schedule arguments, or split the project into several deployments"},
	{[]state.Table{state.TableSessions}, "the tasks and workflows that a node or worker serves",
		"Serve fewer modules there, or remove unneeded deployments"},
	{[]state.Table{state.TableRuns, state.TableSteps, state.TableExecutions}, "the arguments and results of calls",
		"Combine many arguments into one list, and pass fewer files, arrays and handles in one value"},
	{[]state.Table{state.TableTriggers, state.TableTriggerEvents}, "triggers and their events",
		"Return smaller items from the trigger, or lower its batch="},
	{[]state.Table{state.TableCheckpoints, state.TableChunks}, "checkpoints and stream items",
		"Put fewer files, arrays and handles in one value"},
}

// TooLargeRefusal explains a decision that does not fit in a log entry. The remedy is part of the
// message, because results and import errors have no hint.
func TooLargeRefusal(e *state.TooLargeError) *Error {
	const format = "%s: %s take %d bytes. %s"
	for _, c := range largeContents {
		size := 0
		for _, table := range c.tables {
			size += e.ByTable[table]
		}
		if size >= e.Bytes/4 {
			return Refuse(CodeTooLarge, format, e, c.what, size, c.remedy)
		}
	}
	largest := slices.MaxFunc(slices.Sorted(maps.Keys(e.ByTable)), func(a, b state.Table) int { return e.ByTable[a] - e.ByTable[b] })
	return Refuse(CodeTooLarge, format, e, strings.ReplaceAll(largest.String(), "_", " "), e.ByTable[largest], "Split it into smaller changes")
}
