package scheduler_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// brokenRequest is a request whose decision hits a bug or is refused after it has written to the
// state.
type brokenRequest struct{ failureMode string }

func (b *brokenRequest) Decide(d *core.Decision) (core.Response, error) {
	d.Put(&state.Setting{Name: "trace", Value: 1})
	d.Emit(core.EventFinished, "trace", state.ExecutionID{Run: "R", Step: 1, Attempt: 1})
	response := core.NewResponse(core.ExecutionResponse{RunID: "trace"})
	switch b.failureMode {
	case "panics":
		panic("a bug")
	case "nil":
		var s *state.Session
		return response, core.Refuse(core.CodeBadRequest, "%s", s.ID)
	case "refused":
		return response, core.Refuse(core.CodeBadRequest, "no")
	case "too large":
		d.Put(&state.Run{ID: strings.Repeat("x", state.MaxEntry)})
	}
	return response, nil
}

func TestBadRequestDoesNotAffectBatch(t *testing.T) {
	t.Parallel()
	for failureMode, code := range map[string]string{"panics": core.CodeInternal, "nil": core.CodeInternal, "refused": core.CodeBadRequest, "too large": core.CodeTooLarge} {
		t.Run(failureMode, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			w := r.Workspace()
			logged := 0
			scratch := r.Store.Scratch()
			out := scheduler.Step(scratch, core.Input{Now: r.Now, Random: r.IDs, Log: func(string, ...any) { logged++ },
				Requests: []core.Request{rig.SubmitRun(w, r.Now), &brokenRequest{failureMode}, rig.SubmitRun(w, r.Now)}})
			if len(out.Replies) != 3 || out.Replies[0].Err != nil || out.Replies[2].Err != nil {
				t.Fatalf("replies %+v", out.Replies)
			}
			if e := out.Replies[1].Err; e == nil || e.Code != code || !out.Replies[1].Response.IsZero() {
				t.Errorf("the bad request returned %+v", out.Replies[1])
			}
			if (code == core.CodeInternal) != (logged == 1) {
				t.Errorf("%d bugs logged", logged)
			}
			if scratch.View().Setting("trace", -1) != -1 || len(out.Events) != 0 {
				t.Errorf("the bad request had side effects; events: %v", out.Events)
			}
			for _, effect := range scratch.Entry(r.Now).Effects {
				if effect.Table == state.TableSettings {
					t.Error("the entry contains an effect of the bad request")
				}
			}
		})
	}
}

func TestBatchLimits(t *testing.T) {
	t.Parallel()
	requestOfSize := func(w string, bytes int) *core.SubmitRun {
		s := rig.SubmitRun(w, rig.Start)
		s.Arguments = []state.Value{{Data: make([]byte, bytes)}}
		return s
	}
	for name, c := range map[string]struct {
		sizes []int
		want  int // decided in the first batch
	}{
		"many small requests": {make([]int, 600), 0},
		"the request that crosses the target size is included": {[]int{60 << 10, 60 << 10, 1}, 2},
		"a 500 KB request is allowed":                          {[]int{500 << 10, 1}, 1},
		"a request that no longer fits waits":                  {[]int{60 << 10, 500 << 10, 1}, 1},
		"only the oversized request is refused":                {[]int{600 << 10, 1, 1}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			w := r.Workspace()
			var batch []core.Request
			for _, n := range c.sizes {
				batch = append(batch, requestOfSize(w, n))
			}
			first := len(r.Step(batch...))
			if name == "many small requests" {
				if first < 50 || r.EntrySize > state.BatchBytes+2_000 || r.EntrySize < state.BatchBytes-8_000 {
					t.Errorf("%d decided in %d bytes", first, r.EntrySize)
				}
			} else if first != c.want {
				t.Errorf("%d decided, want %d", first, c.want)
			}
			for remaining := batch[first:]; len(remaining) > 0; {
				n := len(r.Step(remaining...))
				if n == 0 {
					t.Fatal("no progress")
				}
				remaining = remaining[n:]
			}
		})
	}
	t.Run("requests", func(t *testing.T) {
		t.Parallel()
		r := rig.New(t)
		batch := make([]core.Request, scheduler.MaxRequests+10)
		for i := range batch {
			batch[i] = &sessions.LoseSession{Session: "S9"}
		}
		if n := len(r.Step(batch...)); n != scheduler.MaxRequests {
			t.Errorf("%d decided, want %d", n, scheduler.MaxRequests)
		}
	})
}

func TestStepIsDeterministic(t *testing.T) {
	t.Parallel()
	run := func() (uint64, string) {
		r := rig.New(t)
		w := r.Workspace()
		for _, s := range []string{"S1", "S2", "S3"} {
			r.Session(s, 3)
		}
		var text strings.Builder
		var batch []core.Request
		for i := range 20 {
			s := rig.SubmitRun(w, rig.Start)
			s.RequestID = "01HF7YAT" + strings.Repeat("0", 16) + string(rune('A'+i/10)) + string(rune('0'+i%10))
			batch = append(batch, s)
		}
		r.Step(batch...)
		text.WriteString(strings.Join(r.Events(), "\n"))
		_, digest := r.Store.Digest()
		return digest, text.String()
	}
	d1, e1 := run()
	for range 5 {
		if d2, e2 := run(); d1 != d2 || e1 != e2 {
			t.Fatalf("the same batch produced\n%s\nand\n%s", e1, e2)
		}
	}
}
