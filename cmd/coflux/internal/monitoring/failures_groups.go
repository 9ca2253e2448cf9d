package monitoring

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// errorGroup is a group with both its failed runs, in Count, and its retrying ones.
type errorGroup struct {
	client.FailureGroup
	retrying int
}

// mergeGroups returns one entry for each group, those with retrying runs first.
func mergeGroups(failures client.Failures) (groups []errorGroup) {
	for _, g := range failures.Retrying {
		groups = append(groups, errorGroup{g, g.Count})
		groups[len(groups)-1].Count = 0
	}
	for _, g := range failures.Groups {
		i := slices.IndexFunc(groups, func(known errorGroup) bool { return known.ID == g.ID })
		if i < 0 {
			groups = append(groups, errorGroup{FailureGroup: g})
			continue
		}
		merged := &groups[i]
		merged.Count, merged.FirstAt, merged.LastAt = g.Count, min(merged.FirstAt, g.FirstAt), max(merged.LastAt, g.LastAt)
	}
	return groups
}

func groupRows(groups []errorGroup, showRetrying bool, now time.Time) [][]string {
	row := func(id, workflow, failed string, retrying []string, rest ...string) []string {
		if !showRetrying {
			retrying = nil
		}
		return slices.Concat([]string{id, workflow, failed}, retrying, rest)
	}
	countHeader := "Runs"
	if showRetrying {
		countHeader = "Failed"
	}
	rows := [][]string{row("Group", "Workflow", countHeader, []string{"Retrying", "Next attempt"}, "First", "Last", "Began in", "Latest error")}
	for _, g := range groups {
		version, next := "-", "-"
		if v := g.FirstVersion; v != nil {
			version = fmt.Sprintf("%s@%d", v.Deployment, v.Version)
		}
		if g.ReturnedIn != 0 {
			version += fmt.Sprintf(", again in %d", g.ReturnedIn)
		}
		if g.Retries != nil && g.Retries.NextAt > now.UnixMilli() {
			next = human.FormatTime(g.Retries.NextAt)
		} else if g.Retries != nil {
			next = "now"
		}
		rows = append(rows, row(g.ID, g.Module+"/"+g.Target, strconv.Itoa(g.Count), []string{strconv.Itoa(g.retrying), next},
			human.FormatTime(g.FirstAt), human.FormatTime(g.LastAt), version, term.Truncate(cmp.Or(runs.FormatReason(g.Run), g.ErrorType), 100)))
	}
	return rows
}

// adviseOnGroups prints what to do about the groups.
func adviseOnGroups(a *cli.App, failures client.Failures, groups []errorGroup) {
	if len(failures.Groups) < failures.GroupCount {
		a.Logf("Showing %d of %d groups: --limit shows more.", len(failures.Groups), failures.GroupCount)
	}
	if len(failures.Retrying) < failures.RetryingGroupCount {
		a.Logf("Showing %d of %d groups with retrying runs: --limit shows more.", len(failures.Retrying), failures.RetryingGroupCount)
	}
	adviseOnVersions(a, groups)
	if failures.Total > 0 {
		a.Logf("%s in all. Deal with them with 'coflux failures retry GROUP' or 'coflux failures dismiss GROUP'.", human.Count(failures.Total, "failed run"))
	}
	if failures.RetryingTotal > 0 {
		a.Logf("%s in all. 'coflux failures retry GROUP --status retrying' starts their next attempts now.", human.Count(failures.RetryingTotal, "retrying run"))
	}
	for _, g := range groups {
		if g.Count > 0 && g.StoppedByRollback != "" {
			a.Logf("The runs in %s have results of a version that was rolled back. Recompute those with "+
				"'coflux failures retry --accept %s --repeat-steps', or keep them with 'coflux failures retry --reuse %[2]s'.", g.ID, g.StoppedByRollback)
		} else if g.Count > 0 && strings.HasSuffix(g.ErrorType, "NondeterminismError") {
			a.Logf("The runs in %s may stop again on a retry. 'coflux runs result %s' shows how to continue them.",
				g.ID, g.Run.RunID)
		}
	}
}

// adviseOnVersions prints what to do about bad code before a retry, once for all groups that share it.
func adviseOnVersions(a *cli.App, groups []errorGroup) {
	var advice []string
	concerned := map[string][]string{}
	for _, g := range groups {
		if text := versionAdvice(g); text != "" {
			if concerned[text] == nil {
				advice = append(advice, text)
			}
			concerned[text] = append(concerned[text], g.ID)
		}
	}
	for _, text := range advice {
		a.Logf("%s: %s", strings.Join(concerned[text], ", "), text)
	}
}

func versionAdvice(g errorGroup) string {
	if g.Retries != nil && g.Retries.MoveVersion != nil && !g.InCurrentVersion {
		target := g.Retries.MoveVersion
		text := fmt.Sprintf("the retries still use older code. If the current version fixes the error, first move the started runs to it: coflux rollback %s --to %d --move-started", target.Deployment, target.Version)
		if g.RollbackTo != 0 {
			text += fmt.Sprintf("\nIf it does not, use --to %d, which undoes all later versions.", g.RollbackTo)
		}
		return text
	}
	if isOccasional := g.Count == 0 && !g.Retries.KeepsFailing; g.RollbackTo == 0 || isOccasional {
		return ""
	}
	condition := "If that deploy has caused it"
	if !g.InCurrentVersion {
		condition += ", and the current version does not fix it"
	}
	return fmt.Sprintf("the error appeared in version %d. %s: coflux rollback %s --to %d", g.RollbackTo+1, condition, g.FirstVersion.Deployment, g.RollbackTo)
}
