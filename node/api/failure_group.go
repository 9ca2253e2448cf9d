package api

import (
	"cmp"
	"maps"
	"net/http"
	"regexp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

const (
	// sampledRuns is the number of failed runs, and of retrying ones, whose messages are counted.
	sampledRuns = 500
	// listedMessages is the number of messages in the details of a group.
	listedMessages = 10
	// rollbackWindow is how long after a deploy its errors suggest a rollback, in milliseconds.
	rollbackWindow = 7 * 24 * hour
)

// describeGroup returns what does not depend on the runs of a group.
func (x *indexedRuns) describeGroup(module, target string, key core.ErrorKey) apitype.FailureGroup {
	g := apitype.FailureGroup{ID: key.GroupID(module, target), Module: module, Target: target, ErrorType: key.Type, Task: key.Task}
	versions := x.GroupVersions(g.ID)
	if versions.Deployment == "" {
		return g
	}
	g.FirstVersion = &apitype.VersionName{Deployment: versions.Deployment, Version: versions.First}
	g.ReturnedIn = versions.Returned
	if d := x.View.Deployment(x.Workspace, versions.Deployment); d != nil {
		for version := range x.View.VersionsWithCode(d, d.Current().Code) {
			g.InCurrentVersion = g.InCurrentVersion || version.Number == versions.First || version.Number == versions.Last
		}
		if key.Type != state.ResultAbandoned.String() { // a lost node says nothing about the code
			g.RollbackTo = rollbackTarget(x.View, d, versions, x.now)
		}
	}
	return g
}

// rollbackTarget returns the newest version before an error began or returned, or 0 if a rollback is
// unlikely to help.
func rollbackTarget(v *state.View, d *state.Deployment, failed core.GroupVersions, now int64) int {
	if failed.RolledBackIn(v, d) != 0 {
		return 0
	}
	began, before := olderVersion(v, d, failed.Began()), olderVersion(v, d, failed.Began()-1)
	if failed.Began() == d.Current().Number {
		began = d.Current()
	}
	if failed.Began() == 1 || began == nil || before == nil || before.Code == d.Current().Code || now-began.At >= rollbackWindow {
		return 0
	}
	if began.From != 0 && began.From < before.Number { // a user has already rejected that version
		return 0
	}
	return before.Number
}

func (x *indexedRuns) describeFailed(g *runindex.Group) apitype.FailureGroup {
	entry := x.describeGroup(g.Last.Module, g.Last.Target, g.Last.Failure.ErrorKey)
	entry.Count, entry.FirstAt, entry.LastAt, entry.Run = g.Count, g.First.EndedAt, g.Last.EndedAt, x.summary(g.Last)
	return entry
}

// failureGroup responds with the details of one group.
func (s *Server) failureGroup(w http.ResponseWriter, r *http.Request, params *apitype.FailureGroupQuery) (*apitype.FailureGroupDetails, error) {
	period, err := parsePeriod(params.Period)
	if err != nil {
		return nil, err
	}
	runs, err := s.readAllRuns(w, r, params.WorkspaceID)
	if err != nil {
		return nil, err
	}
	history := runs.GroupHistory(params.ID, runindex.NewTimeAxis(runs.now, period.stepMS, period.steps))
	if history.LatestRun == "" {
		return nil, notFound("group", params.ID)
	}
	kind := &history.Kind
	doc := &apitype.FailureGroupDetails{Start: history.Start, StepMs: period.stepMS, Failed: history.Failed, Retried: history.Retried,
		Versions: history.Versions, Deploys: deploysSince(runs.View, runs.Workspace, kind.Module, history.Start)}
	inGroup := func(k *runindex.Kind) bool { return k.Failed() && k.GroupID() == params.ID }
	if open := runindex.GroupBy(runs.OpenFailures(inGroup), (*runindex.Kind).GroupID); len(open) > 0 {
		doc.Group = runs.describeFailed(open[0])
	} else {
		doc.Group = runs.describeGroup(kind.Module, kind.Target, kind.Failure.ErrorKey)
		doc.Group.FirstAt, doc.Group.LastAt, doc.Group.Run = history.FirstAt, history.LastAt, runs.summaryByID(history.LatestRun)
	}
	retries := slices.DeleteFunc(slices.Clone(runs.retries()), func(r why.Retry) bool {
		return r.Run.Module != kind.Module || r.Run.Target != kind.Target || r.Key != kind.Failure.ErrorKey
	})
	if retrying := runs.describeRetrying(why.GroupRetries(runs.View, slices.Values(retries))); len(retrying) > 0 {
		doc.Retrying = &retrying[0]
	}
	doc.Messages, doc.Sampled = runs.frequentMessages(inGroup, retries)
	doc.ArchiveError = runs.archiveError()
	return doc, nil
}

func (x *indexedRuns) summaryByID(id string) apitype.RunSummary {
	for run := range x.NewestRuns(nil) {
		if run.ID() == id {
			return x.summary(run)
		}
	}
	return apitype.RunSummary{RunID: id}
}

var (
	// varyingWord matches a word with a digit or an @, and statusCode one that tells errors apart.
	varyingWord = regexp.MustCompile(`\S*[\d@]\S*`)
	statusCode  = regexp.MustCompile(`^\W*[45]\d\d\W*$`)
)

func messagePattern(text string) string {
	return varyingWord.ReplaceAllStringFunc(text, func(word string) string {
		if statusCode.MatchString(word) {
			return word
		}
		return "#"
	})
}

// frequentMessages counts the errors of the latest open failures whose kinds match, and of the latest
// retries, which it reorders.
func (x *indexedRuns) frequentMessages(matches func(*runindex.Kind) bool, retries []why.Retry) (list []apitype.FrequentMessage, sampled int) {
	byPattern := map[string]apitype.FrequentMessage{}
	add := func(run, text string) {
		pattern := messagePattern(text)
		message := cmp.Or(byPattern[pattern], apitype.FrequentMessage{Text: text, RunID: run})
		message.Count++
		byPattern[pattern], sampled = message, sampled+1
	}
	slices.SortFunc(retries, func(a, b why.Retry) int { return cmp.Compare(b.Failed.CompletedAt, a.Failed.CompletedAt) })
	for _, r := range retries[:min(len(retries), sampledRuns)] {
		add(r.Run.ID, errorLine(r.Failed.Result))
	}
	newest := runindex.Page{Size: sampledRuns, Newest: true}
	for run := range x.NewestRuns(matches) {
		if newest.Fits(run) && x.IsOpen(run) {
			newest.Add(run)
		}
	}
	for _, run := range newest.Runs() {
		add(run.ID(), cmp.Or(x.summary(run).Error, run.Failure.Type))
	}
	list = slices.SortedFunc(maps.Values(byPattern), func(a, b apitype.FrequentMessage) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Text, b.Text))
	})
	return apitype.OrEmpty(list[:min(len(list), listedMessages)]), sampled
}
