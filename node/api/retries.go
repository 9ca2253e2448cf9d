package api

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// retries returns the retries of the workspace, ordered by run.
func (x *indexedRuns) retries() []why.Retry {
	if x.allRetries == nil {
		x.allRetries = slices.AppendSeq([]why.Retry{}, why.Retries(x.View, x.now, x.Workspace))
	}
	return x.allRetries
}

// isRetrying reports whether a run has a retry in a group or, if that is "", in any.
func (x *indexedRuns) isRetrying(run runindex.Run, group string) bool {
	if run.Pack() != nil {
		return false
	}
	all, id := x.retries(), run.ID()
	i, _ := slices.BinarySearchFunc(all, id, func(r why.Retry, id string) int { return cmp.Compare(r.Run.ID, id) })
	for ; i < len(all) && all[i].Run.ID == id; i++ {
		if group == "" || all[i].GroupID() == group {
			return true
		}
	}
	return false
}

// retryingGroups groups the retries in the runs whose kinds match, and counts those runs. The groups
// that keep failing come first.
func (x *indexedRuns) retryingGroups(matches func(*runindex.Kind) bool) (groups []*why.RetryGroup, runs int) {
	matching := func(yield func(why.Retry) bool) {
		previous := ""
		for _, r := range x.retries() {
			if matches != nil && !matches(new(runindex.KindOfAttempts(r.Run))) {
				continue
			}
			if r.Run.ID != previous {
				runs, previous = runs+1, r.Run.ID
			}
			if !yield(r) {
				return
			}
		}
	}
	var occasional []*why.RetryGroup
	for _, g := range why.GroupRetries(x.View, matching) {
		if g.KeepsFailing(x.now, why.RetryPatience) {
			groups = append(groups, g)
		} else {
			occasional = append(occasional, g)
		}
	}
	return append(groups, occasional...), runs
}

func (x *indexedRuns) describeRetrying(groups []*why.RetryGroup) (list []apitype.FailureGroup) {
	for _, g := range groups {
		run := g.Latest.Run
		entry := x.describeGroup(run.Module, run.Target, g.Latest.Key)
		entry.Count, entry.FirstAt, entry.LastAt = g.Runs, g.FirstAt, g.Latest.Failed.CompletedAt
		entry.Retries = &apitype.GroupRetries{Calls: g.Calls, NextAt: g.NextAt, KeepsFailing: g.KeepsFailing(x.now, why.RetryPatience)}
		x.addOutdated(entry.Retries, g.Codes)
		if entry.Run = x.waiting.summary(x.View, run); entry.Run.Retry != nil { // the run may have later errors in other groups
			entry.Run.Retry = describeRetry(x.View, g.Latest, entry.Run.Retry.Calls)
		}
		list = append(list, entry)
	}
	return list
}

// addOutdated adds the calls with older code, given the counts by code ID.
func (x *indexedRuns) addOutdated(doc *apitype.GroupRetries, codes map[string]int) {
	for _, code := range slices.Sorted(maps.Keys(codes)) {
		d, version := x.View.DeploymentByCode(x.Workspace, code)
		if d == nil || code == d.Current().Code {
			continue
		}
		doc.Outdated += codes[code]
		target := d.Current().Number
		if from := d.Current().From; from != 0 && from < version.Number && (doc.MoveVersion == nil || doc.MoveVersion.Version == from) {
			target = from
		}
		doc.MoveVersion = &apitype.VersionName{Deployment: d.Name, Version: target}
	}
}

// runRetry describes the retries of a run, or returns nil if it has none.
func runRetry(v *state.View, run *state.Run) *apitype.RunRetry {
	var latest why.Retry
	calls := 0
	for r := range why.Retries(v, currentTime(v), run.Workspace, run.ID) {
		if calls++; calls == 1 || r.Failed.CompletedAt > latest.Failed.CompletedAt {
			latest = r
		}
	}
	if calls == 0 {
		return nil
	}
	return describeRetry(v, latest, calls)
}

func describeRetry(v *state.View, r why.Retry, calls int) *apitype.RunRetry {
	doc := &apitype.RunRetry{Calls: calls, Group: r.GroupID(), Error: errorLine(r.Failed.Result), NextAt: r.DueAt(), Running: r.Next.Session != ""}
	if doc.Failures, _ = r.Streak(v); r.Origin.Step > 1 {
		doc.Call = preview.Call(r.Origin.Target, v.Step(r.Origin.ID().StepID()).Arguments)
	}
	return doc
}

func errorLine(result *state.Result) string {
	if result.Error == nil {
		return preview.FirstLine(cmp.Or(result.Reason, result.Type.String()))
	}
	return strings.TrimSuffix(preview.FirstLine(result.Error.Summary()), ": ")
}
