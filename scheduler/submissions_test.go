package scheduler_test

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

func newSubmissions(r *rig.Rig, n int) (runs []*core.SubmitRun) {
	for w := r.Workspace(); len(runs) < n; {
		runs = append(runs, rig.SubmitRun(w, r.Now))
	}
	return runs
}

// submitAll returns the root executions of the submissions, until a request is refused.
func submitAll(r *rig.Rig, submissions []*core.SubmitRun) (roots []string, refusal *core.Error) {
	for len(roots) < len(submissions) {
		reply := r.Step(&runs.SubmitRuns{Runs: submissions[len(roots):]})[0]
		if reply.Err != nil {
			return roots, reply.Err
		}
		if r.EntrySize > 2*state.BatchBytes {
			r.Errorf("an entry has %d bytes", r.EntrySize)
		}
		for _, each := range reply.As[runs.SubmitResponse]().Response.Runs.Replies {
			roots = append(roots, each.Response.ExecutionID)
		}
	}
	return roots, nil
}

func TestSubmissionsStartInOrder(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	runs := newSubmissions(r, 500)
	roots, _ := submitAll(r, runs)
	if again, _ := submitAll(r, runs); len(roots) != len(runs) || !slices.Equal(again, roots) {
		t.Fatal("repeated submissions have other runs")
	}
	r.Session("S1", 1)
	r.Step()
	for i, root := range roots {
		if r.Execution(root).Session == "" {
			t.Fatalf("run %d was overtaken", i)
		}
		r.OK(rig.ReportValue("S1", root, "1"))
	}
}

func TestSubmissionsAreRefusedSeparately(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	submissions := newSubmissions(r, 4)
	submissions[1].At = -1
	submissions[2].Sent = &state.SentCode{}
	client := core.Unlimited("ann")
	client.Role = core.RoleSubmit
	var codes []string
	for _, reply := range r.OKAs(&client, &runs.SubmitRuns{Runs: submissions}).Runs.Replies {
		if reply.Err != nil {
			codes = append(codes, reply.Err.Code)
		}
	}
	if !slices.Equal(codes, []string{core.CodeBadRequest, core.CodeForbidden}) || r.Store.View().RowCount(state.TableRuns) != 2 {
		t.Errorf("the refusals are %q", codes)
	}
}

func TestSubmissionsStopAtFullMesh(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OK(&membership.RecordMember{ID: "A", Name: "A", Schema: state.Baseline, MemoryLimit: 1 << 20})
	roots, refusal := submitAll(r, newSubmissions(r, 1500))
	if refusal == nil || refusal.Code != core.CodeOverloaded || int(r.Store.View().RowCount(state.TableRuns)) != len(roots) {
		t.Errorf("got %d runs and %v", len(roots), refusal)
	}
}

func TestRepeatedSubmissionsRestoreNoRuns(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	runs := newSubmissions(r, 2)
	r.Session("S1", 2)
	roots, _ := submitAll(r, runs)
	r.OK(rig.ReportValue("S1", roots[1], "1"))
	r.Now += 1000
	run := state.ExtractRunID(roots[1])
	r.OK(r.PackRequest("P1", run))
	if again, refusal := submitAll(r, runs); !slices.Equal(again, roots) || r.PackOf(run) != "P1" {
		t.Errorf("got %q and %v, want %q", again, refusal, roots)
	}
}
