package core_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/google/go-cmp/cmp"
)

func TestSubmitRunCreatesRunStepAndExecution(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	request := rig.SubmitRun(w, r.Now)
	request.Arguments = []state.Value{{Data: []byte(`"Joe"`)}}
	resp := r.OK(request)
	want := core.ExecutionResponse{RunID: resp.RunID, StepID: resp.RunID + ":1", ExecutionID: resp.RunID + ":1:1",
		Module: "m", Target: "flow"}
	if diff := cmp.Diff(want, resp); diff != "" {
		t.Error(diff)
	}
	v := r.Store.View()
	if run := v.Run(resp.RunID); run.Steps != 1 || run.RequestID != request.RequestID || run.CreatedAt != r.Now {
		t.Errorf("run is %+v", run)
	}
	step := v.Step(state.StepID{Run: resp.RunID, Number: 1})
	if step.Parent != "" || step.Type != state.TypeWorkflow || string(step.Arguments[0].Data) != `"Joe"` {
		t.Errorf("step is %+v", step)
	}
	if e := r.Execution(resp.ExecutionID); !e.Queued() || e.Tier != state.TierRoot {
		t.Errorf("execution is %+v", e)
	}
}

func TestSubmitRunDeduplication(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		elapsed     int64 // time since the first submission
		sameID      bool
		key         string
		secondKey   string // idempotency key of the second submission
		target      string // target of the second submission
		wantSameRun bool   // both submissions return the same run
		code        string
	}{
		"same id immediately":            {sameID: true, wantSameRun: true},
		"same id, different target":      {sameID: true, target: "other", wantSameRun: true},
		"same id just inside the window": {elapsed: core.RequestWindow - 1, sameID: true, wantSameRun: true},
		"same id after it has expired":   {elapsed: core.RequestWindow, sameID: true, code: core.CodeExpired},
		"same id a day later":            {elapsed: 24 * rig.Hour, sameID: true, code: core.CodeExpired},
		"different id":                   {},
		"same key":                       {key: "k", secondKey: "k", wantSameRun: true},
		"same key, different target":     {key: "k", secondKey: "k", target: "other"},
		"same key just inside 24 h":      {elapsed: 24*rig.Hour - 1, key: "k", secondKey: "k", wantSameRun: true},
		"same key after 24 h":            {elapsed: 24 * rig.Hour, key: "k", secondKey: "k"},
		"different key":                  {key: "k", secondKey: "l"},
		"no key":                         {key: "k"},
		"same id, different key":         {sameID: true, key: "k", secondKey: "l", wantSameRun: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			first := rig.SubmitRun(r.Workspace(), r.Now)
			first.IdempotencyKey = c.key
			a := r.OK(first)
			r.Now += c.elapsed
			r.Step() // deletes expired records
			second := rig.SubmitRun(first.Workspace, r.Now)
			second.IdempotencyKey = c.secondKey
			if c.sameID {
				second.RequestID = first.RequestID
			}
			if c.target != "" {
				second.Target = c.target
			}
			if c.code != "" {
				r.Refused(c.code, second)
				return
			}
			b := r.OK(second)
			if (a == b) != c.wantSameRun {
				t.Errorf("got %+v and %+v, want equal: %v", a, b, c.wantSameRun)
			}
		})
	}
}

func TestSubmitRunWithDuplicateKeyInBatch(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	a, b := rig.SubmitRun(w, r.Now), rig.SubmitRun(w, r.Now)
	a.IdempotencyKey, b.IdempotencyKey = "k", "k"
	replies := r.Step(a, b)
	if diff := cmp.Diff(replies[0].To(a), replies[1].To(b)); diff != "" {
		t.Error(diff)
	}
}

func TestIdempotencyKeyIsScopedToWorkspace(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	a := rig.SubmitRun(r.Workspace(), r.Now)
	b := rig.SubmitRun(r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "other"}).WorkspaceID, r.Now)
	a.IdempotencyKey, b.IdempotencyKey = "k", "k"
	if r.OK(a).RunID == r.OK(b).RunID {
		t.Error("two workspaces share a key")
	}
}

func TestRunKeyIsScopedToWorkflow(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	submit := func(target string) string {
		q := rig.SubmitRun(w, r.Now)
		q.Target = target
		q.IdempotencyKey = "k"
		return r.OK(q).RunID
	}
	ship := submit("ship")
	if k := r.Store.View().Request(state.RequestIdempotency, w, "k"); k == nil || k.Result != ship {
		t.Errorf("the previous release would find %+v", k)
	}
	r.Now += core.IdempotencyWindow / 2
	invoice := submit("invoice")
	if invoice == ship || submit("ship") != ship || submit("invoice") != invoice {
		t.Error("each workflow must have one run")
	}
	r.Now += core.IdempotencyWindow / 2
	if submit("invoice") != invoice || submit("ship") == ship || submit("invoice") != invoice {
		t.Error("each workflow's key must expire by itself")
	}
}

func TestStoredRunKeyWithoutWorkflow(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	store := func(key, run string) {
		r.Write(&state.Request{
			Kind:      state.RequestIdempotency,
			Workspace: w,
			ID:        key,
			Result:    run,
			ExpiresAt: r.Now + core.IdempotencyWindow,
		})
	}
	request := func(key, target string) *core.SubmitRun {
		q := rig.SubmitRun(w, r.Now)
		q.Target = target
		q.IdempotencyKey = key
		return q
	}
	root := r.StartRoot()
	run := r.Execution(root).Run
	store("k", run)
	if r.OK(request("k", "other")).RunID == run || r.OK(request("k", "flow")).RunID != run {
		t.Error("the key must belong to the workflow of its run")
	}
	store("removed", "Rgone")
	if got := r.OK(request("removed", "flow")).RunID; got != "Rgone" {
		t.Errorf("the key of a removed run has started %s", got)
	}
	r.OK(rig.ReportValue("S1", root, "1"))
	r.Now++
	r.OK(r.PackRequest("P1", run))
	r.Refused(core.CodePacked, request("k", "flow")) // the leader restores the run, and decides again
}

func TestSubmitRunRefusals(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	modifiedRequest := func(change func(*core.SubmitRun)) *core.SubmitRun {
		s := rig.SubmitRun(w, r.Now)
		change(s)
		return s
	}
	_, before := r.Store.Digest()
	r.Refused(core.CodeNotFound, modifiedRequest(func(s *core.SubmitRun) { s.Workspace = "Wnone" }))
	r.Refused(core.CodeBadRequest, modifiedRequest(func(s *core.SubmitRun) { s.RequestID = "" }))
	r.Refused(core.CodeBadRequest, modifiedRequest(func(s *core.SubmitRun) { s.RequestID = "not a ulid" }))
	r.Refused(core.CodeExpired, modifiedRequest(func(s *core.SubmitRun) { s.RequestID = rig.ULIDAt(r.Now - core.RequestWindow) }))
	r.Refused(core.CodeExpired, modifiedRequest(func(s *core.SubmitRun) { s.RequestID = rig.ULIDAt(r.Now + core.RequestWindow + 1) }))
	r.Refused(core.CodeTooLarge, modifiedRequest(func(s *core.SubmitRun) { s.Arguments = []state.Value{{Data: make([]byte, state.MaxEntry)}} }))
	if _, after := r.Store.Digest(); after != before {
		t.Error("a refused submission changed the state")
	}
}

func TestFutureDatedRequestIsDeduplicated(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	s := rig.SubmitRun(r.Workspace(), r.Now+core.RequestWindow)
	a := r.OK(s)
	r.Now += 2*core.RequestWindow - 1 // its id is 10 minutes old now
	r.Step()
	if b := r.OK(s); a != b {
		t.Errorf("the duplicate request returned %+v, want %+v", b, a)
	}
}

func TestRequestExpiryIsSpreadOverBatches(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	for range 120 {
		r.OK(rig.SubmitRun(w, r.Now))
	}
	r.Now += core.RequestWindow
	countRetained := func() (n int) {
		for range r.Store.View().RequestsByExpiry() {
			n++
		}
		return n
	}
	for _, want := range []int{70, 20, 0} {
		r.Step()
		if n := countRetained(); n != want {
			t.Errorf("%d requests retained, want %d", n, want)
		}
	}
}
