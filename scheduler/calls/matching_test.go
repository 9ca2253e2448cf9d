package calls_test

import (
	"os"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// TestMatching runs the paragraphs of testdata/matching.txt. Their commands are:
//
//	start plain|durable|strict    start a workflow
//	call ARGUMENT OPTION... -> E  its latest attempt calls a task, and gets execution E
//	return|raise|timeout|lose E   end an execution
//	cancel E                      a user cancels it
//	revoke BY E                   execution BY cancels it
//	crash|fail|propagate          end the workflow's attempt; propagate raises ExecutionCancelled
//	rerun|provide STEP            a user reruns a step, or provides its result
//	pause|resume                  stop or resume placing executions
//	deploy                        change the code of later attempts
func TestMatching(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/matching.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, paragraph := range strings.Split(strings.TrimSpace(string(text)), "\n\n")[1:] {
		title, commands, _ := strings.Cut(paragraph, "\n")
		t.Run(strings.TrimPrefix(title, "# "), func(t *testing.T) {
			t.Parallel()
			s := &matchingScript{Rig: rig.New(t), equal: map[string]int{}}
			for line := range strings.SplitSeq(commands, "\n") {
				t.Log(line)
				s.Now++
				s.execute(strings.Fields(line))
				s.Drain()
			}
		})
	}
}

type matchingScript struct {
	*rig.Rig
	run      string
	requests int64
	equal    map[string]int // calls so far, by attempt and argument
}

func (s *matchingScript) workflow() string {
	return s.Store.View().LatestAttempt(state.StepID{Run: s.run, Number: 1}).ID().String()
}

func (s *matchingScript) execute(words []string) {
	id := s.run + ":" + words[len(words)-1]
	switch words[0] {
	case "start":
		s.run = state.ExtractRunID(s.StartDurableRun(func(q *core.SubmitRun) { q.Durable = words[1] != "plain" }))
		s.OK(&calls.SaveCheckpoints{Session: "S1", Execution: s.workflow(), Observed: &calls.Observed{Strict: new(words[1] == "strict")}})
	case "call":
		if got := s.OK(s.request(words[1], words[2:len(words)-2])).ExecutionID; got != id {
			s.Fatalf("the call got %s, want %s", got, id)
		}
	case "return":
		s.OK(rig.ReportValue("S1", id, "1"))
	case "raise":
		s.OK(rig.Failed("S1", id, state.ResultError))
	case "timeout":
		s.OK(rig.Failed("S1", id, state.ResultTimeout))
	case "lose":
		s.OK(rig.ProcessDied("S1", id))
	case "cancel":
		s.OK(&runs.Cancel{Workspace: s.Workspace(), Execution: id})
	case "revoke":
		s.OK(&runs.CancelHandles{Session: "S1", Execution: s.run + ":" + words[1], Handles: []string{id}})
	case "propagate":
		q := rig.Failed("S1", s.workflow(), state.ResultError)
		q.Result.Error = &state.Error{Type: "coflux._errors.ExecutionCancelled"}
		s.OK(q)
	case "crash":
		s.OK(rig.ProcessDied("S1", s.workflow()))
	case "fail":
		s.OK(rig.Failed("S1", s.workflow(), state.ResultError))
	case "rerun":
		s.OK(s.Rerun(id))
	case "provide":
		s.OK(&repair.RepairStep{RequestID: rig.ULIDAt(s.Now), Workspace: s.Workspace(), Step: id, Result: &state.Value{Data: []byte("1")}})
	case "pause":
		s.OK(&workspaces.PauseWorkspace{Workspace: s.Workspace()})
	case "resume":
		s.OK(&workspaces.ResumeWorkspace{Workspace: s.Workspace()})
	case "deploy":
		setCode(s.Rig, s.workflow(), "old")
	default:
		s.Fatalf("unknown command %q", words[0])
	}
}

func (s *matchingScript) request(argument string, options []string) *calls.SubmitStep {
	s.requests++
	q := rig.RecordedCall(s.workflow(), s.requests, argument)
	q.Equal = s.equal[q.Parent+argument]
	s.equal[q.Parent+argument]++
	for _, option := range options {
		switch name, value, _ := strings.Cut(option, "="); name {
		case "memo":
			q.Memo = &calls.Memo{Params: query.Params{All: true}}
		case "once":
			q.Once = true
		case "retry":
			q.Retries = &state.Retries{Limit: new(1)}
		case "recorded":
			q.Replay.Execution = s.run + ":" + value
		case "timeout":
			q.Items, q.Arguments = 2, append(q.Arguments, state.Value{Data: []byte(`["first", 0, "timeout", ` + value + `]`)})
		default:
			s.Fatalf("unknown option %q", option)
		}
	}
	return q
}

// setCode changes the code that an execution is recorded to have run.
func setCode(r *rig.Rig, execution, code string) {
	r.Helper()
	e, scratch := *r.Execution(execution), r.Store.Scratch()
	e.Code = code
	if err := scratch.Try(func(tx *state.Tx) error { tx.Put(&e); return nil }); err != nil {
		r.Fatal(err)
	}
	data, err := scratch.Entry(r.Now).Encode()
	if err == nil {
		err = r.Store.Apply(data)
	}
	if err != nil {
		r.Fatal(err)
	}
}

// Otherwise a task that needs more time could never succeed: a rerun of a step keeps its options.
func TestUnrepeatedStepTakesNewTimeout(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	q := rig.RecordedCall(root, 1, "a")
	q.Once, q.Timeout = true, 1000
	task := r.OK(q).ExecutionID
	r.OK(rig.Failed("S1", task, state.ResultTimeout))
	r.OK(rig.Failed("S1", root, state.ResultError))
	q.Parent, q.Timeout = r.OK(r.Rerun(strings.TrimSuffix(root, ":1"))).ExecutionID, 20_000
	r.Drain()
	r.OK(q)
	if got := r.Store.View().Step(r.Execution(task).ID().StepID()).Timeout; got != q.Timeout {
		t.Errorf("the timeout is %d ms, want %d", got, q.Timeout)
	}
}
