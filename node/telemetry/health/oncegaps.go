package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

// OnceGapRuns is how many runs the summary of a gap lists.
const OnceGapRuns = 20

// onceGapProcedure is what an operator does about a gap.
const onceGapProcedure = `Calls with once= in the runs from before that time, and in the runs that they start, are held until
you have checked their keys. Take the receiver's records since that time, and enter them in their
order, even if the mesh lists a key as succeeded, unless its result belongs to a later record:
  its effect remains:          coflux once record KEY --value JSON  (or: --file keys.csv)
  it was undone or refused:    coflux once forget --undone KEY
  and must not happen again:   coflux once record --closed KEY
Then let the other calls run:
  a key has no other record:   coflux once release KEY  (or: --file keys.txt)
  all records are entered:     coflux once release --all  (this ends the hold)
'coflux once list --status held' shows the keys that calls are waiting for.
`

// SummarizeOnceGaps is like DescribeOnceGaps for the workspaces that use once=. If none does, it
// returns at most one line.
func SummarizeOnceGaps(gaps []apitype.OnceGap) string {
	used := slices.DeleteFunc(slices.Clone(gaps), func(g apitype.OnceGap) bool { return !g.UsesOnce })
	if len(used) == 0 && len(gaps) > 0 {
		return "If you use once=, keys since " + formatUTC(gaps[0].Since) + " may be missing: see 'coflux once missing'" + unfinishedRuns(gaps...) + ".\n"
	}
	for i, g := range used {
		used[i].Runs = g.Runs[:min(len(g.Runs), OnceGapRuns)]
	}
	return DescribeOnceGaps(used)
}

// DescribeOnceGaps returns lines that state from when keys may be missing, list the runs that were
// unfinished, and explain what to do.
func DescribeOnceGaps(gaps []apitype.OnceGap) string {
	if len(gaps) == 0 {
		return ""
	}
	var b strings.Builder
	for _, g := range gaps {
		name := g.Workspace
		if slices.ContainsFunc(gaps, func(other apitype.OnceGap) bool { return other.Project != g.Project }) {
			name += " of project " + g.Project
		}
		fmt.Fprintf(&b, "In workspace %s, keys of once= since %s may be missing.\n", escape.Text(name), formatUTC(g.Since))
		fmt.Fprintf(&b, "Held calls: %d. Runs that were unfinished: %d.\n", g.HeldCalls, g.TotalRuns)
		for _, run := range g.Runs {
			fmt.Fprintf(&b, "  %s  %s  %s\n", run.RunID, formatUTC(run.CreatedAt), escape.Text(run.Module+"/"+run.Target))
		}
		if len(g.Runs) < g.TotalRuns {
			fmt.Fprintf(&b, "  Showing %d of %d runs. 'coflux once missing' lists all.\n", len(g.Runs), g.TotalRuns)
		}
		b.WriteString("\n")
	}
	b.WriteString(onceGapProcedure)
	if slices.ContainsFunc(gaps, func(g apitype.OnceGap) bool { return g.Workspace != "default" }) {
		b.WriteString("Add -w WORKSPACE to these commands.\n")
	}
	if slices.ContainsFunc(gaps, func(g apitype.OnceGap) bool { return !g.HoldsNewKeys }) {
		b.WriteString("New runs are not held. If senders, triggers or schedules may repeat earlier work, enter the records\nbefore you resume, or use 'coflux resume --hold-new-keys'.\n")
	} else {
		b.WriteString("The calls of new runs are held too.\n")
	}
	return b.String()
}

// unfinishedRuns returns a sentence to append that lists the runs of some gaps, or "".
func unfinishedRuns(gaps ...apitype.OnceGap) string {
	var ids []string
	total := 0
	for _, g := range gaps {
		total += g.TotalRuns
		for _, run := range g.Runs[:min(len(g.Runs), OnceGapRuns-len(ids))] {
			ids = append(ids, run.RunID)
		}
	}
	switch {
	case total == 0:
		return ""
	case len(ids) < total:
		return fmt.Sprintf(". Runs that were unfinished (%d of %d): %s", len(ids), total, strings.Join(ids, ", "))
	}
	return ". Runs that were unfinished: " + strings.Join(ids, ", ")
}

func formatUTC(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.DateTime) + " UTC" }

// onceGaps reports the workspaces that may lack keys. Only held calls fail the check.
func (c checker) onceGaps(r *CheckResult) {
	gaps := c.Diagnostics.OnceGaps
	for _, g := range gaps {
		if !g.UsesOnce {
			continue
		}
		problem := fmt.Sprintf("keys of once= since %s may be missing in workspace %s, which was restored or recovered. Held calls: %d", formatUTC(g.Since), g.Workspace, g.HeldCalls)
		problem += unfinishedRuns(g)
		remedy := "enter the receiver's records as 'coflux once missing' explains, then run 'coflux once release --all" + workspaceFlag(g.Workspace) + "'"
		if subject := (&Subject{Workspace: g.Workspace}); g.HeldCalls > 0 {
			r.addFor(subject, remedy, "%s", problem)
		} else {
			r.note(subject, remedy, "%s", problem)
		}
	}
	isUsed := slices.ContainsFunc(gaps, func(g apitype.OnceGap) bool { return g.UsesOnce })
	if len(gaps) > 0 && !isUsed && c.Mesh.Paused {
		r.note(nil, "see 'coflux once missing'", "if you use once=, keys since %s may be missing", formatUTC(gaps[0].Since))
	}
}
