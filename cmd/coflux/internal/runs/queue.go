package runs

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// QueueOptions implements 'coflux queue', which shows the executions that have no result yet.
type QueueOptions struct{ noWatch, totals bool }

func (o *QueueOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.noWatch, "no-watch", false, "print the queue once; by default, a terminal shows it live until Ctrl-C")
	f.BoolVar(&o.totals, "totals", false, "count the executions of each task, workflow and Celery queue instead of listing them")
}

func (o *QueueOptions) Run(ctx context.Context, a *cli.App, c *client.Client, workspace string, _ []string) error {
	if o.totals {
		return a.ShowTable(ctx, !o.noWatch, "Queue is empty.", func() ([][]string, []byte, error) {
			doc, err := c.QueueTotals(ctx, workspace)
			if err != nil {
				return nil, nil, fmt.Errorf("failed to count the queue: %w", err)
			}
			return queueTotalRows(doc.Value), doc.Raw, nil
		})
	}
	var summary string
	read := func() ([][]string, []byte, error) {
		workspaces, err := c.Workspaces(ctx)
		if err != nil {
			return nil, nil, fmt.Errorf("failed to get workspaces: %w", err)
		}
		doc, err := c.Queue(ctx, workspace)
		if err != nil {
			return nil, nil, fmt.Errorf("failed to get queue: %w", err)
		}
		if summary = ""; doc.Omitted > 0 || len(doc.Value) > 0 && !a.JSON() {
			summary = summarizeQueue(ctx, c, workspace, len(doc.Value), doc.Omitted)
		}
		return queueRows(doc.Value, workspaces.Value[workspace].State == "paused", a.Now()), doc.Raw, nil
	}
	return a.ShowSummarizedTable(ctx, !o.noWatch, "Queue is empty.", &summary, read)
}

func summarizeQueue(ctx context.Context, c *client.Client, workspace string, listed, omitted int) string {
	var lines []string
	if doc, err := c.QueueTotals(ctx, workspace); err == nil {
		t := doc.Value.Total
		lines = append(lines, fmt.Sprintf("%d running, %d queued, %d waiting, %d scheduled (--totals for details)", t.Running, t.Queued, t.Waiting, t.Scheduled))
	}
	if omitted > 0 {
		lines = append(lines, fmt.Sprintf("Showing %d of %d executions. 'coflux runs list' finds the others.", listed, listed+omitted))
	}
	return strings.Join(lines, "\n")
}

func queueTotalRows(totals client.QueueTotals) [][]string {
	rows := [][]string{{"Name", "Running", "Queued", "Waiting", "Scheduled", "Queued since"}}
	add := func(name string, c client.QueueCounts) {
		since := "-"
		if c.OldestAt != 0 {
			since = human.FormatTime(c.OldestAt)
		}
		rows = append(rows, []string{name, strconv.Itoa(c.Running), strconv.Itoa(c.Queued), strconv.Itoa(c.Waiting), strconv.Itoa(c.Scheduled), since})
	}
	if len(totals.Targets) > 0 {
		add("all", totals.Total)
	}
	for _, name := range slices.Sorted(maps.Keys(totals.Queues)) {
		add("queue="+name, totals.Queues[name])
	}
	for _, name := range slices.Sorted(maps.Keys(totals.Targets)) {
		add(name, totals.Targets[name])
	}
	return rows
}

func queueRows(queue map[string]client.Queued, paused bool, now time.Time) [][]string {
	ids := slices.SortedFunc(maps.Keys(queue), func(x, y string) int {
		return cmp.Or(cmp.Compare(queue[x].CreatedAt, queue[y].CreatedAt), strings.Compare(queue[x].RunID, queue[y].RunID),
			cmp.Compare(queue[x].StepNumber, queue[y].StepNumber), strings.Compare(x, y))
	})
	rows := [][]string{{"Execution", "Target", "Requires", "Dependencies", "Status", "Node", "Since", "Waits for"}}
	for _, id := range ids {
		q := queue[id]
		node, since := "-", q.CreatedAt
		if q.AssignedAt != nil {
			since = *q.AssignedAt
		}
		if q.Node != nil {
			node = *q.Node
		}
		status, waitingFor := QueueStatus(q, paused, now)
		rows = append(rows, []string{id, q.Module + "/" + q.Target, cli.FormatTags(q.Requires),
			cli.OrDash(strings.Join(q.Dependencies, ", ")), status, node, human.FormatTime(since), waitingFor})
	}
	return rows
}

// QueueStatus returns the status of an execution and what it is waiting for.
func QueueStatus(q client.Queued, paused bool, now time.Time) (status, waitingFor string) {
	blockers := cli.OrDash(strings.Join(slices.Concat(q.Inputs, q.Dependencies), ", "))
	if len(q.Inputs) > 0 {
		blockers = "answer " + blockers
	}
	if events := "event " + strings.Join(q.Events, ", "); len(q.Events) > 0 {
		blockers = strings.TrimPrefix(blockers+", "+events, "-, ")
	}
	switch {
	case q.AssignedAt != nil:
		return "assigned", blockers
	case q.ExecuteAfter != nil && time.UnixMilli(*q.ExecuteAfter).After(now):
		return "scheduled", human.FormatTime(*q.ExecuteAfter)
	case paused:
		return "paused", "'coflux workspaces resume'"
	case q.Reason != nil:
		return "queued: " + *q.Reason, cli.OrDash(q.Order)
	case blockers == "-" && q.Order != "":
		return "waiting", "its turn: " + q.Order
	case blockers == "-":
		return "waiting", "its turn"
	}
	return "waiting", blockers
}
