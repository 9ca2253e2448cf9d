package workflows

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// succeededElsewhere describes the values of a new backfill that have succeeded in other backfills of
// the same workflow, or returns "". It leaves errors to the request that creates the backfill.
func succeededElsewhere(ctx context.Context, c *client.Client, r client.ScheduleRequest, parameters []client.Parameter, argument string, values []json.RawMessage) string {
	doc, err := c.Schedules(ctx, r.WorkspaceID)
	if _, exists := doc.Value[r.Name]; err != nil || exists {
		return ""
	}
	wanted := map[string]bool{}
	for _, value := range values {
		wanted[string(value)] = true
	}
	var repeated, backfills []string
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		other := doc.Value[name]
		if other.Each == nil || other.Each.Done == 0 || other.Each.Argument != argument || other.Module != r.Module || other.Target != r.Target || hasOtherArguments(r, parameters, other.Arguments) {
			continue
		}
		runs, _ := c.ScheduleRuns(ctx, client.ScheduleRunsQuery{WorkspaceID: r.WorkspaceID, Name: name, Limit: 1000})
		for _, entry := range runs.Value.Entries {
			if value := string(entry.Value); entry.Status == "completed" && wanted[value] {
				wanted[value], repeated, backfills = false, append(repeated, value), append(backfills, name)
			}
		}
	}
	if len(repeated) == 0 {
		return ""
	}
	const maxShown = 10
	shown := strings.Join(repeated[:min(len(repeated), maxShown)], ", ")
	if len(repeated) > maxShown {
		shown += fmt.Sprintf(" (%d of %d: 'coflux schedules inspect' lists a backfill's values)", maxShown, len(repeated))
	}
	return fmt.Sprintf("%s already succeeded in backfill %s and will run again, which repeats side effects: %s",
		human.Count(len(repeated), "value"), strings.Join(slices.Compact(backfills), ", "), shown)
}

// hasOtherArguments reports whether a request certainly passes other arguments than a backfill has. It
// compares only strings, numbers and booleans, whose stored form is their JSON.
func hasOtherArguments(r client.ScheduleRequest, parameters []client.Parameter, stored []client.Value) bool {
	scalar := func(text string) (value any) {
		if text != "" && text[0] != '{' && text[0] != '[' {
			_ = json.Unmarshal([]byte(text), &value) // otherwise it stays unknown
		}
		return value
	}
	for i := range min(len(parameters), len(stored)) {
		given := r.Named[parameters[i].Name]
		if i < len(r.Arguments) {
			given = r.Arguments[i]
		}
		if a, b := scalar(given), scalar(string(stored[i].Data)); a != nil && b != nil && a != b {
			return true
		}
	}
	return false
}
