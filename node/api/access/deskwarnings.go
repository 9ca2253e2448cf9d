package access

import (
	"context"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/monitoring"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

const (
	MaxDeskWarnings = 20
	// maxReusedSteps limits how many steps of other runs are searched for warnings.
	maxReusedSteps      = 20
	deskWarningsTimeout = 5 * time.Second

	LevelWarning = 4

	MoreWarningsMessage        = "There are more warnings than are shown here."
	uncheckedWarningsMessage   = "Many results came from other runs. If those had warnings, some may not be shown here."
	WarningsUnavailableMessage = "Could not check for warnings about your files. Reload this page to try again."
)

// DeskWarnings returns the warnings of a run that are addressed to the user who submitted it, such
// as the warnings from File.rows(). They are log lines with the value shown_to=sender. The desk
// shows no other log lines. Because warnings are log lines, they are kept as long as the log.
func DeskWarnings(ctx context.Context, s *base.Service, v *state.View, run *state.DeskRun) []string {
	ctx, cancel := context.WithTimeout(ctx, deskWarningsTimeout)
	defer cancel()
	var warnings []string
	for i, q := range warningQueries(ctx, s, v, run) {
		if i > maxReusedSteps {
			return append(warnings, uncheckedWarningsMessage)
		}
		q.Level = LevelWarning
		q.Grep = "shown_to=sender"
		for more := true; more; {
			page, err := s.Logs.Query(ctx, q)
			if err != nil {
				return append(warnings, WarningsUnavailableMessage)
			}
			for _, e := range page.Entries {
				if e.Template == nil || string(e.Values["shown_to"].Data) != `"sender"` || slices.Contains(warnings, *e.Template) {
					continue
				}
				if len(warnings) == MaxDeskWarnings {
					return append(warnings, MoreWarningsMessage)
				}
				warnings = append(warnings, *e.Template)
			}
			q.After, more = page.Cursor, page.More
		}
	}
	return warnings
}

// warningQueries selects the log of a run and the logs of the steps whose cached results it uses: a
// file that is uploaded again is not reread, but its warnings still apply.
func warningQueries(ctx context.Context, s *base.Service, v *state.View, run *state.DeskRun) []journal.Query {
	queries := []journal.Query{{RunID: run.Run, Workspaces: []string{run.Workspace}}}
	for e := range v.RunExecutions(run.Run, 0) {
		if e.Result == nil || e.Result.Link == "" {
			continue
		}
		if id, ok := state.ParseExecutionID(e.Result.Link); ok && id.Run != run.Run {
			steps, err := monitoring.StepSubtree(ctx, s, id.Run, base.Decimal(id.Step))
			if err != nil || len(steps) == 0 { // history removed; an empty list would select all steps
				steps = journal.Steps{{id.Step, id.Step}}
			}
			if queries = append(queries, journal.Query{RunID: id.Run, Steps: steps}); len(queries) > 1+maxReusedSteps { // one more shows that the list is incomplete
				break
			}
		}
	}
	return queries
}
