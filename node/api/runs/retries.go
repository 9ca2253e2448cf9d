package runs

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// Retries returns the retries of the workspace, ordered by run.
func (x *IndexedRuns) Retries() []why.Retry {
	if x.allRetries == nil {
		x.allRetries = slices.AppendSeq([]why.Retry{}, why.Retries(x.View, x.Now, x.Workspace))
	}
	return x.allRetries
}

// isRetrying reports whether a run has a retry in a group or, if that is "", in any.
func (x *IndexedRuns) isRetrying(run runindex.Run, group string) bool {
	if run.Pack() != nil {
		return false
	}
	all, id := x.Retries(), run.ID()
	i, _ := slices.BinarySearchFunc(all, id, func(r why.Retry, id string) int { return cmp.Compare(r.Run.ID, id) })
	for ; i < len(all) && all[i].Run.ID == id; i++ {
		if group == "" || all[i].GroupID() == group {
			return true
		}
	}
	return false
}

// RetryingGroups groups the retries in the runs whose kinds match, and counts those runs. The groups
// that keep failing come first.
func (x *IndexedRuns) RetryingGroups(matches func(*runindex.Kind) bool) (groups []*why.RetryGroup, runs int) {
	matching := func(yield func(why.Retry) bool) {
		previous := ""
		for _, r := range x.Retries() {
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
		if g.KeepsFailing(x.Now, why.RetryPatience) {
			groups = append(groups, g)
		} else {
			occasional = append(occasional, g)
		}
	}
	return append(groups, occasional...), runs
}

func (x *IndexedRuns) DescribeRetrying(groups []*why.RetryGroup) (list []apitype.FailureGroup) {
	for _, g := range groups {
		run := g.Latest.Run
		entry := x.DescribeGroup(run.Module, run.Target, g.Latest.Key)
		entry.Count, entry.FirstAt, entry.LastAt = g.Runs, g.FirstAt, g.Latest.Failed.CompletedAt
		entry.Retries = &apitype.GroupRetries{Calls: g.Calls, NextAt: g.NextAt, KeepsFailing: g.KeepsFailing(x.Now, why.RetryPatience)}
		x.addOutdated(entry.Retries, g.Codes)
		if entry.Run = x.Waiting.Summary(x.View, run); entry.Run.Retry != nil { // the run may have later errors in other groups
			entry.Run.Retry = describeRetry(x.View, g.Latest, entry.Run.Retry.Calls)
		}
		list = append(list, entry)
	}
	return list
}

// addOutdated adds the calls with older code, given the counts by code ID.
func (x *IndexedRuns) addOutdated(doc *apitype.GroupRetries, codes map[string]int) {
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
	for r := range why.Retries(v, base.CurrentTime(v), run.Workspace, run.ID) {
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
	doc := &apitype.RunRetry{Calls: calls, Group: r.GroupID(), Error: ErrorLine(r.Failed.Result), NextAt: r.DueAt(), Running: r.Next.Session != ""}
	if doc.Failures, _ = r.Streak(v); r.Origin.Step > 1 {
		doc.Call = preview.Call(r.Origin.Target, v.Step(r.Origin.ID().StepID()).Arguments)
	}
	return doc
}

func ErrorLine(result *state.Result) string {
	if result.Error == nil {
		return preview.FirstLine(cmp.Or(result.Reason, result.Type.String()))
	}
	return strings.TrimSuffix(preview.FirstLine(result.Error.Summary()), ": ")
}

// OlderVersion returns the older version of a deployment with the given number or, if number is 0,
// the newest version whose code or settings differ from the current one.
func OlderVersion(view *state.View, d *state.Deployment, number int) *state.DeployedVersion {
	for v := range view.Versions(d) {
		differs := v.Code != d.Current().Code || !v.Settings.OrEmpty().Equal(d.Current().Settings.OrEmpty())
		if (v.Number == number && v != d.Current()) || (number == 0 && differs) {
			return v
		}
	}
	return nil
}

const (
	// SampledRuns is the number of failed runs, and of retrying ones, whose messages are counted.
	SampledRuns = 500
	// ListedMessages is the number of messages in the details of a group.
	ListedMessages = 10
	// RollbackWindow is how long after a deploy its errors suggest a rollback, in milliseconds.
	RollbackWindow = 7 * 24 * Hour
)

// DescribeGroup returns what does not depend on the runs of a group.
func (x *IndexedRuns) DescribeGroup(module, target string, key query.ErrorKey) apitype.FailureGroup {
	g := apitype.FailureGroup{ID: key.GroupID(module, target), Module: module, Target: target, ErrorType: key.Type, Task: key.Task}
	if query.IsRollbackID(x.View, x.Workspace, key.Difference) { // the code that has stopped is not at fault
		g.StoppedByRollback = key.Difference
		return g
	}
	versions := x.GroupVersions(g.ID)
	// A lost node says nothing about the code.
	if versions.Deployment == "" || key.Type == state.ResultAbandoned.String() {
		return g
	}
	g.FirstVersion = &apitype.VersionName{Deployment: versions.Deployment, Version: versions.First}
	g.ReturnedIn = versions.Returned
	if d := x.View.Deployment(x.Workspace, versions.Deployment); d != nil {
		for version := range x.View.VersionsWithCode(d, d.Current().Code) {
			g.InCurrentVersion = g.InCurrentVersion || version.Number == versions.First || version.Number == versions.Last
		}
		if to := RollbackTarget(x.View, d, versions, x.Now); to != 0 && !x.IsBroken(d, OlderVersion(x.View, d, to)) {
			g.RollbackTo = to
		}
	}
	return g
}

// RollbackTarget returns the newest version before an error began or returned, or 0 if a rollback is
// unlikely to help.
func RollbackTarget(v *state.View, d *state.Deployment, failed query.GroupVersions, now int64) int {
	if failed.RolledBackIn(v, d) != 0 {
		return 0
	}
	began, before := OlderVersion(v, d, failed.Began()), OlderVersion(v, d, failed.Began()-1)
	if failed.Began() == d.Current().Number {
		began = d.Current()
	}
	if failed.Began() == 1 || began == nil || before == nil || before.Code == d.Current().Code || now-began.At >= RollbackWindow {
		return 0
	}
	if began.From != 0 && began.From < before.Number { // a user has already rejected that version
		return 0
	}
	return before.Number
}
