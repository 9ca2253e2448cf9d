package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

const hour = 60 * 60 * 1000

func TestSubmitRunCreatesRunStepAndExecution(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	request := submitRun(w, r.now)
	request.Arguments = []state.Value{{Data: []byte(`"Joe"`)}}
	resp := r.ok(request)
	want := Response{RunID: resp.RunID, StepID: resp.RunID + ":1", ExecutionID: resp.RunID + ":1:1", Module: "m", Target: "flow"}
	if diff := cmp.Diff(want, resp); diff != "" {
		t.Error(diff)
	}
	v := r.store.View()
	if run := v.Run(resp.RunID); run.Steps != 1 || run.RequestID != request.RequestID || run.CreatedAt != r.now {
		t.Errorf("run is %+v", run)
	}
	step := v.Step(state.StepID{Run: resp.RunID, Number: 1})
	if step.Parent != "" || step.Type != state.TypeWorkflow || string(step.Arguments[0].Data) != `"Joe"` {
		t.Errorf("step is %+v", step)
	}
	if e := r.execution(resp.ExecutionID); !e.Queued() || e.Tier != state.TierRoot {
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
		"same id just inside the window": {elapsed: RequestWindow - 1, sameID: true, wantSameRun: true},
		"same id after it has expired":   {elapsed: RequestWindow, sameID: true, code: CodeExpired},
		"same id a day later":            {elapsed: 24 * hour, sameID: true, code: CodeExpired},
		"different id":                   {},
		"same key":                       {key: "k", secondKey: "k", wantSameRun: true},
		"same key, different target":     {key: "k", secondKey: "k", target: "other", wantSameRun: true},
		"same key just inside 24 h":      {elapsed: 24*hour - 1, key: "k", secondKey: "k", wantSameRun: true},
		"same key after 24 h":            {elapsed: 24 * hour, key: "k", secondKey: "k"},
		"different key":                  {key: "k", secondKey: "l"},
		"no key":                         {key: "k"},
		"same id, different key":         {sameID: true, key: "k", secondKey: "l", wantSameRun: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			first := submitRun(r.workspace(), r.now)
			first.IdempotencyKey = c.key
			a := r.ok(first)
			r.now += c.elapsed
			r.step() // deletes expired records
			second := submitRun(first.Workspace, r.now)
			second.IdempotencyKey = c.secondKey
			if c.sameID {
				second.RequestID = first.RequestID
			}
			if c.target != "" {
				second.Target = c.target
			}
			if c.code != "" {
				r.refused(c.code, second)
				return
			}
			b := r.ok(second)
			if (a == b) != c.wantSameRun {
				t.Errorf("got %+v and %+v, want equal: %v", a, b, c.wantSameRun)
			}
		})
	}
}

func TestSubmitRunWithDuplicateKeyInBatch(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	a, b := submitRun(w, r.now), submitRun(w, r.now)
	a.IdempotencyKey, b.IdempotencyKey = "k", "k"
	replies := r.step(a, b)
	if diff := cmp.Diff(replies[0], replies[1]); diff != "" {
		t.Error(diff)
	}
}

func TestIdempotencyKeyIsScopedToWorkspace(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := submitRun(r.workspace(), r.now)
	b := submitRun(r.ok(&CreateWorkspace{Project: "p", Name: "other"}).WorkspaceID, r.now)
	a.IdempotencyKey, b.IdempotencyKey = "k", "k"
	if r.ok(a).RunID == r.ok(b).RunID {
		t.Error("two workspaces share a key")
	}
}

func TestSubmitRunRefusals(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	modifiedRequest := func(change func(*SubmitRun)) *SubmitRun {
		s := submitRun(w, r.now)
		change(s)
		return s
	}
	_, before := r.store.Digest()
	r.refused(CodeNotFound, modifiedRequest(func(s *SubmitRun) { s.Workspace = "Wnone" }))
	r.refused(CodeBadRequest, modifiedRequest(func(s *SubmitRun) { s.RequestID = "" }))
	r.refused(CodeBadRequest, modifiedRequest(func(s *SubmitRun) { s.RequestID = "not a ulid" }))
	r.refused(CodeExpired, modifiedRequest(func(s *SubmitRun) { s.RequestID = ulidAt(r.now - RequestWindow) }))
	r.refused(CodeExpired, modifiedRequest(func(s *SubmitRun) { s.RequestID = ulidAt(r.now + RequestWindow + 1) }))
	r.refused(CodeTooLarge, modifiedRequest(func(s *SubmitRun) { s.Arguments = []state.Value{{Data: make([]byte, state.MaxEntry)}} }))
	if _, after := r.store.Digest(); after != before {
		t.Error("a refused submission changed the state")
	}
}

func TestFutureDatedRequestIsDeduplicated(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s := submitRun(r.workspace(), r.now+RequestWindow)
	a := r.ok(s)
	r.now += 2*RequestWindow - 1 // its id is 10 minutes old now
	r.step()
	if b := r.ok(s); a != b {
		t.Errorf("the duplicate request returned %+v, want %+v", b, a)
	}
}

func TestRequestExpiryIsSpreadOverBatches(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	for range 120 {
		r.ok(submitRun(w, r.now))
	}
	r.now += RequestWindow
	countRetained := func() (n int) {
		for range r.store.View().RequestsByExpiry() {
			n++
		}
		return n
	}
	for _, want := range []int{70, 20, 0} {
		r.step()
		if n := countRetained(); n != want {
			t.Errorf("%d requests retained, want %d", n, want)
		}
	}
}
