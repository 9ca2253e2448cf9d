package workflows

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/value/render"
)

// repeats holds the values that have succeeded or are in progress in other backfills.
type repeats struct {
	backfills map[string]string // by the canonical JSON of a value
	isUnsure  bool              // one of those backfills has a hidden argument, which may differ
	own       map[string]bool   // the values of the requested backfill; nil unless it exists already
}

// findRepeats returns the values for which backfills make the same calls as r.
func findRepeats(
	ctx context.Context, c *client.Client, r client.ScheduleRequest, parameters []client.Parameter, argument string,
) (*repeats, error) {
	doc, err := c.Schedules(ctx, r.WorkspaceID)
	if err != nil {
		return nil, fmt.Errorf("failed to get the other backfills: %w", err)
	}
	found := &repeats{backfills: map[string]string{}}
	if _, exists := doc.Value[r.Name]; exists {
		found.own = map[string]bool{}
	}
	for name, other := range doc.Value {
		isRelated := other.Each != nil && other.Each.Argument == argument &&
			other.Module == r.Module && other.Target == r.Target
		if !isRelated || (name != r.Name && !hasSameArguments(r, parameters, argument, other.Arguments)) {
			continue
		}
		runs, err := c.ScheduleRuns(ctx, client.ScheduleRunsQuery{WorkspaceID: r.WorkspaceID, Name: name})
		if err != nil {
			return nil, fmt.Errorf("failed to get the runs of backfill %s: %w", name, err)
		}
		if slices.ContainsFunc(other.Arguments, isHidden) {
			found.isUnsure = true
		}
		for _, entry := range runs.Value.Entries {
			if name == r.Name {
				found.own[canonicalJSON(entry.Value)] = true
			} else if slices.Contains(coveredStatuses, entry.Status) {
				found.backfills[canonicalJSON(entry.Value)] = name
			}
		}
	}
	return found, nil
}

// count returns how many of the values other backfills have run, or will run.
func (r *repeats) count(values []json.RawMessage) (n int) {
	for _, value := range values {
		if r.backfills[canonicalJSON(value)] != "" {
			n++
		}
	}
	return n
}

// coveredStatuses are those of a value that a backfill has run with success, or has yet to finish.
var coveredStatuses = []string{"completed", "pending", "queued", "running", "waiting"}

// existingValues returns the values without those that the existing backfill has left out, so that the
// node recognizes a repeated command. isSameCommand is set if the backfill's name proves that it is one.
func (r *repeats) existingValues(values []json.RawMessage, isSameCommand bool) []json.RawMessage {
	kept := slices.DeleteFunc(slices.Clone(values), func(value json.RawMessage) bool {
		key := canonicalJSON(value)
		return !r.own[key] && (isSameCommand || r.backfills[key] != "")
	})
	if len(kept) == 0 { // the node reports that the name is taken
		return values
	}
	return kept
}

// maxRepeatsShown is the number of repeated values that a backfill lists.
const maxRepeatsShown = 10

// selectValues returns the values that a new backfill runs. It leaves out the repeated ones. The user
// may not mean that if they are to be refreshed, or if no value is new, so then it asks.
func (r *repeats) selectValues(a *cli.App, values []json.RawMessage, refresh bool) ([]json.RawMessage, error) {
	var fresh []json.RawMessage
	var repeated, backfills []string
	for _, value := range values {
		if backfill := r.backfills[canonicalJSON(value)]; backfill == "" {
			fresh = append(fresh, value)
		} else {
			repeated = append(repeated, string(value))
			backfills = append(backfills, backfill)
		}
	}
	if len(repeated) == 0 {
		return values, nil
	}
	shown := strings.Join(repeated[:min(len(repeated), maxRepeatsShown)], ", ")
	if len(repeated) > maxRepeatsShown {
		shown += fmt.Sprintf(" (%d of %d: 'coflux schedules inspect' lists them)", maxRepeatsShown, len(repeated))
	}
	slices.Sort(backfills)
	description := fmt.Sprintf("%s that backfill %s has run or will run: %s",
		human.Count(len(repeated), "value"), strings.Join(slices.Compact(backfills), ", "), shown)
	if refresh || len(fresh) == 0 || r.isUnsure {
		a.Logf("warning: this may repeat the side effects of %s", description)
		return values, a.ConfirmAction("run them again")
	}
	a.Logf("Leaving out %s.", description)
	return fresh, nil
}

// hasSameArguments reports whether a request passes the stored arguments of another backfill, apart
// from the one that varies.
func hasSameArguments(
	r client.ScheduleRequest,
	parameters []client.Parameter,
	each string,
	stored []client.Value,
) bool {
	for i, p := range parameters {
		given := r.Named[p.Name]
		if i < len(r.Arguments) {
			given = r.Arguments[i]
		}
		other := client.Value{Data: json.RawMessage(defaultArgument)}
		if i < len(stored) {
			other = stored[i]
		}
		if p.Name != each && !isHidden(other) && !isSameArgument(given, p, other) {
			return false
		}
	}
	return true
}

// isHidden reports whether the document of a backfill lacks the content of an argument.
func isHidden(v client.Value) bool { return v.Masked || v.Key != "" }

// defaultArgument stands for an omitted argument, whose default Python fills in.
const defaultArgument = `{"type":"default"}`

// isSameArgument compares the JSON of an argument, or "" if it is omitted, with a stored value.
func isSameArgument(given string, p client.Parameter, stored client.Value) bool {
	if string(stored.Data) == defaultArgument {
		return given == "" || (p.Default != nil && canonicalJSON([]byte(given)) == canonicalJSON([]byte(*p.Default)))
	}
	if given == "" && p.Default != nil {
		given = *p.Default
	}
	plain, err := new(render.Renderer).Render(stored.Data)
	return err == nil && given != "" && canonicalJSON([]byte(given)) == canonicalJSON([]byte(plain))
}

// canonicalJSON removes the differences in spacing and escaping from valid JSON. Numbers keep their text.
func canonicalJSON(text []byte) string {
	value, _ := render.Decode(text)
	canonical, _ := json.Marshal(value)
	return string(canonical)
}
