package monitoring

import (
	"cmp"
	"maps"
	"net/http"
	"regexp"
	"slices"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

func describeFailed(x *runs.IndexedRuns, g *runindex.Group) apitype.FailureGroup {
	entry := x.DescribeGroup(g.Last.Module, g.Last.Target, g.Last.Failure.ErrorKey)
	entry.Count, entry.FirstAt, entry.LastAt, entry.Run = g.Count, g.First.EndedAt, g.Last.EndedAt, x.Summary(g.Last)
	return entry
}

// FailureGroup responds with the details of one group.
func FailureGroup(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.FailureGroupQuery) (*apitype.FailureGroupDetails, error) {
	period, err := parsePeriod(params.Period)
	if err != nil {
		return nil, err
	}
	runs, err := runs.ReadAllRuns(s, w, r, params.WorkspaceID)
	if err != nil {
		return nil, err
	}
	history := runs.GroupHistory(params.ID, runindex.NewTimeAxis(runs.Now, period.stepMS, period.steps))
	if history.LatestRun == "" {
		return nil, base.NotFound("group", params.ID)
	}
	kind := &history.Kind
	doc := &apitype.FailureGroupDetails{Start: history.Start, StepMs: period.stepMS, Failed: history.Failed, Retried: history.Retried,
		Versions: history.Versions, Deploys: deploysSince(runs.View, runs.Workspace, kind.Module, history.Start)}
	inGroup := func(k *runindex.Kind) bool { return k.Failed() && k.GroupID() == params.ID }
	if open := runindex.GroupBy(runs.OpenFailures(inGroup), (*runindex.Kind).GroupID); len(open) > 0 {
		doc.Group = describeFailed(runs, open[0])
	} else {
		doc.Group = runs.DescribeGroup(kind.Module, kind.Target, kind.Failure.ErrorKey)
		doc.Group.FirstAt, doc.Group.LastAt, doc.Group.Run = history.FirstAt, history.LastAt, summaryByID(runs, history.LatestRun)
	}
	if doc.Group.StoppedByRollback != "" {
		doc.Versions = doc.Versions[:0]
	}
	retries := slices.DeleteFunc(slices.Clone(runs.Retries()), func(r why.Retry) bool {
		return r.Run.Module != kind.Module || r.Run.Target != kind.Target || r.Key != kind.Failure.ErrorKey
	})
	if retrying := runs.DescribeRetrying(why.GroupRetries(runs.View, slices.Values(retries))); len(retrying) > 0 {
		doc.Retrying = &retrying[0]
	}
	doc.Messages, doc.Sampled = frequentMessages(runs, inGroup, retries)
	doc.ArchiveError = runs.ArchiveError()
	return doc, nil
}

func summaryByID(x *runs.IndexedRuns, id string) apitype.RunSummary {
	for run := range x.NewestRuns(nil) {
		if run.ID() == id {
			return x.Summary(run)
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
func frequentMessages(x *runs.IndexedRuns, matches func(*runindex.Kind) bool, retries []why.Retry) (list []apitype.FrequentMessage, sampled int) {
	byPattern := map[string]apitype.FrequentMessage{}
	add := func(run, text string) {
		pattern := messagePattern(text)
		message := cmp.Or(byPattern[pattern], apitype.FrequentMessage{Text: text, RunID: run})
		message.Count++
		byPattern[pattern], sampled = message, sampled+1
	}
	slices.SortFunc(retries, func(a, b why.Retry) int { return cmp.Compare(b.Failed.CompletedAt, a.Failed.CompletedAt) })
	for _, r := range retries[:min(len(retries), runs.SampledRuns)] {
		add(r.Run.ID, runs.ErrorLine(r.Failed.Result))
	}
	newest := runindex.Page{Size: runs.SampledRuns, Newest: true}
	for run := range x.NewestRuns(matches) {
		if newest.Fits(run) && x.IsOpen(run) {
			newest.Add(run)
		}
	}
	for _, run := range newest.Runs() {
		add(run.ID(), cmp.Or(x.Summary(run).Error, run.Failure.Type))
	}
	list = slices.SortedFunc(maps.Values(byPattern), func(a, b apitype.FrequentMessage) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Text, b.Text))
	})
	return apitype.OrEmpty(list[:min(len(list), runs.ListedMessages)]), sampled
}
