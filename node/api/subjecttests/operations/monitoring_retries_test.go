package operations

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	schedruns "github.com/coflux-mesh/coflux/scheduler/runs"
)

var hourlyRetry = &state.Retries{Limit: new(1), BackoffMin: runs.Hour, BackoffMax: runs.Hour}

func (q *jobQueue) list(query string) apitype.RunPage {
	return apitest.DecodeReply[apitype.RunPage](q.t, apitest.DoRequest(q.s, "GET", "/api/runs?count=1&workspaceId="+q.w+"&"+query, ""))
}

// retryTasks starts a run with n tasks that have failed once, and returns its workflow and their retries.
func (q *jobQueue) retryTasks(n int, result state.Result) (root core.ExecutionResponse, retries []string) {
	root = q.start("mail", 0)
	for i := range n {
		call := &calls.SubmitStep{Session: "s1", Parent: root.ExecutionID, Number: int64(i + 1), Module: "m", Target: "task", Type: state.TypeTask}
		call.Retries = hourlyRetry
		task := q.Must(call)
		q.Finish("s1", task.ExecutionID, result)
		retries = append(retries, task.StepID+":2")
	}
	return root, retries
}

func sum(counts []int) (total int) {
	for _, n := range counts {
		total += n
	}
	return total
}

func TestRetryingRunsAreListed(t *testing.T) {
	withJobQueue(t, func(t *testing.T, q *jobQueue) {
		const many = 250 // more than one decision starts
		down := raised("OSError", "send()", 421)
		q.retryTasks(many, down)
		root, last := q.retryTasks(1, raised("OSError", "send()", 550))
		other, _ := q.retryTasks(1, raised("KeyError", "a[k]", 1))
		q.Finish("s1", other.ExecutionID, returned) // its task outlives it
		doc := q.failures()
		if len(doc.Groups)+doc.Total != 0 || doc.RetryingTotal != 3 || len(doc.Retrying) != 2 {
			t.Fatalf("%+v", doc)
		}
		g := doc.Retrying[0]
		if g.Count != 2 || g.Task != "task" || g.Retries.Calls != many+1 || g.Retries.KeepsFailing || g.Retries.NextAt-g.FirstAt != runs.Hour || g.Run.Retry.Error != "OSError: user 550" {
			t.Errorf("%+v, %+v", g, g.Retries)
		}
		time.Sleep(time.Minute)
		if home := apitest.DecodeReply[apitype.Overview](t, apitest.DoRequest(q.s, "GET", "/api/overview?workspaceId="+q.w, "")); !home.Retrying[0].Retries.KeepsFailing {
			t.Error("the group does not keep failing")
		}
		for query, want := range map[string]int{"status=retrying": 3, "status=retrying&failure=" + g.ID: 2, "failure=" + g.ID: 0, "status=retrying,completed": 3} {
			if page := q.list(query); *page.Total != want || slices.ContainsFunc(page.Runs, func(r apitype.RunSummary) bool { return r.Retry == nil }) {
				t.Errorf("%s: %+v", query, page)
			}
		}
		if n, _ := q.change(apitype.ChangeRunsRequest{Action: "retry"}); n != 0 {
			t.Errorf("a plain retry has changed %d runs", n)
		}
		if n, _ := q.change(apitype.ChangeRunsRequest{Action: "retry", Filter: apitype.RunSelection{Status: "retrying", Failure: g.ID}}); n != 2 {
			t.Errorf("retried %d runs", n)
		}
		delayed := 0
		for e := range q.Store.View().Retrying(q.w) {
			if !e.Due {
				delayed++
			}
		}
		if delayed != 1 {
			t.Errorf("%d retries are still delayed", delayed)
		}

		q.setFreeSlots(2 * many)
		q.start("child", 0) // a batch places the retries
		q.Finish("s1", last[0], raised("OSError", "send()", 550))
		q.Finish("s1", root.ExecutionID, raised("OSError", "send()", 550))
		if doc := q.failures(); doc.Total != 1 || doc.Groups[0].ID != g.ID {
			t.Errorf("the final failure is in another group: %+v", doc.Groups)
		}
		details := apitest.DecodeReply[apitype.FailureGroupDetails](t, apitest.DoRequest(q.s, "GET", "/api/failure_group?period=15m&workspaceId="+q.w+"&id="+g.ID, ""))
		got := fmt.Sprint(details.Group.Count, details.Retrying.Count, sum(details.Failed), sum(details.Retried), len(details.Messages), details.Messages[0].Count)
		if want := fmt.Sprint(1, 1, 1, many+1, 2, many); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if foreign := apitest.DoRequest(q.s, "GET", "/api/failure_group?workspaceId="+q.w+"&id="+g.ID, "", "X-Project", "acme"); foreign.Code != 404 {
			t.Errorf("another project got %d", foreign.Code)
		}
		if flow := apitest.DecodeReply[apitype.Flow](t, apitest.DoRequest(q.s, "GET", "/api/flow?workspaceId="+q.w, "")); sum(flow.Retried) != many+2 {
			t.Errorf("%d failed attempts", sum(flow.Retried))
		}
		time.Sleep(2 * time.Minute)
		if n := q.failures().RetryingTotal; n != 1 {
			t.Errorf("%d runs are retrying, although the attempts have outlasted their failures", n)
		}
	})
}

func TestSuccessWithAnotherKeyHidesNothing(t *testing.T) {
	withJobQueue(t, func(t *testing.T, q *jobQueue) {
		job := func(key string, result state.Result) string {
			time.Sleep(time.Millisecond)
			run := q.Must(&core.SubmitRun{RequestID: apitest.RequestIDAt(q.Now()), Workspace: q.w, Module: "m", Target: "mail", IdempotencyKey: key})
			q.Finish("s1", run.ExecutionID, result)
			return run.RunID
		}
		january, february := job("january", raised("OSError", "", 1)), job("february", returned)
		req := apitype.ChangeRunsRequest{Action: "retry", RepeatSteps: true}
		req.Cursor = *q.post(req).Cursor
		reply := q.post(req)
		if q.failures().Total != 1 || len(reply.Skipped) != 1 || reply.Skipped[0].RunID != january || reply.Skipped[0].EqualRunID != february {
			t.Errorf("%+v", reply)
		}
		time.Sleep(core.IdempotencyWindow * time.Millisecond)
		again := job("january", returned)
		q.Must(&schedruns.RerunStep{RequestID: apitest.RequestIDAt(q.Now()), Workspace: q.w, Step: again + ":1"})
		if q.failures().Total != 0 {
			t.Error("a success with the same key has not resolved the failure, or its rerun has reopened it")
		}
	})
}

func TestRollbackTarget(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		codes                 string // a repeated letter is a rollback
		first, returned, want int
		age                   int64
	}{
		"regression":            {"ab", 2, 0, 1, 0},
		"after another deploy":  {"abcd", 2, 0, 1, 0},
		"in every version":      {"abc", 1, 0, 0, 0},
		"rolled back":           {"abca", 2, 0, 0, 0},
		"deployed since":        {"abcad", 2, 0, 0, 0},
		"has returned":          {"abcade", 2, 6, 5, 0},
		"rolled back again":     {"abcaded", 2, 6, 0, 0},
		"rolled back too short": {"abcb", 2, 0, 1, 0},
		"began in a rollback":   {"aba", 3, 0, 0, 0},
		"long after the deploy": {"ab", 2, 0, 0, runs.RollbackWindow},
	} {
		d, numbers := &state.Deployment{}, map[rune]int{}
		for i, code := range tt.codes {
			d.Versions = append(d.Versions, state.DeployedVersion{Number: i + 1, Code: string(code), From: numbers[code]})
			numbers[code] = i + 1
		}
		if got := runs.RollbackTarget(state.New().View(), d, query.GroupVersions{First: tt.first, Returned: tt.returned}, tt.age); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}
