package year

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/variables"
)

const module, tasks = "shop", 200

var workflows = []string{"trial", "approval", "payment", "order", "nightly", "celery_task", "hook", "import", "on_failure", "train"}

// taskName returns the name of a task in a version. Each version renames one task.
func taskName(version, i int) string { return fmt.Sprintf("process_records_%05d", version+i%tasks) }

// connect opens the session of a node or worker.
func (t *team) connect(workspace, node, token string, provides state.Tags) (session string) {
	session = "S" + t.newID()
	t.ok(t.as(token, &sessions.OpenSession{Session: session, Project: "default", Workspace: t.store.View().Workspace(workspace).Name, Node: node,
		NodeName: state.NameFromID(node), Boot: session, Slots: 8, Provides: provides, Schema: state.Supported.MaxSchema()}))
	t.declared[session] = nil
	return session
}

func (t *team) disconnect(session string) {
	delete(t.declared, session)
	delete(t.soft.Sessions, session)
	t.ok(&sessions.LoseSession{Session: session, Reason: "it has stopped"})
}

// neededCode returns the code that an agent imports.
func neededCode(v *state.View, workspace string) []string {
	return append(slices.Sorted(maps.Keys(v.CodeDemand(workspace))), v.CodeForModule(workspace, module))
}

// declare updates the targets of the agents.
func (t *team) declare() {
	for _, session := range slices.Sorted(maps.Keys(t.declared)) {
		v := t.store.View()
		workspace := v.Session(session).Workspace
		codes := neededCode(v, workspace)
		if !slices.ContainsFunc(codes, func(c string) bool { return !slices.Contains(t.declared[session], c) }) {
			continue
		}
		update, serves := &sessions.UpdateSession{Session: session}, map[state.Class]bool{}
		for _, code := range codes {
			_, version := v.DeploymentByCode(workspace, code)
			for _, name := range workflows {
				update.Targets = append(update.Targets, state.DeclaredTarget{Module: module, Name: name, Type: state.TypeWorkflow, Code: code})
			}
			for i := range tasks {
				task := state.DeclaredTarget{Module: module, Name: taskName(version.Number, i), Type: state.TypeTask, Code: code}
				if i == 0 {
					task.Limits = []state.DeclaredLimit{{Name: task.Name, Max: 100}}
				}
				update.Targets = append(update.Targets, task)
			}
		}
		for _, target := range update.Targets {
			serves[target.Class(workspace)] = true
		}
		t.declared[session], t.soft.Sessions[session] = codes, query.SoftSession{Serves: serves}
		t.ok(update)
	}
}

// work runs executions until none is assigned.
func (t *team) work() {
	for t.declare(); len(t.assigned) > 0; t.declare() {
		for len(t.assigned) > 0 {
			e := t.store.View().Execution(t.assigned[0])
			if t.assigned = t.assigned[1:]; e.Result == nil {
				t.execute(e)
			}
		}
	}
}

// passUntil advances log time, and stops wherever the leader would wake up.
func (t *team) passUntil(end int64) {
	for t.work(); t.now < end; t.work() {
		next := scheduler.NextWakeup(t.store.View(), false)
		if next == 0 || next > end {
			next = end
		}
		t.now = max(t.now, next)
		t.step()
	}
}

// execute makes the requests of an execution's function.
func (t *team) execute(e *state.Execution) {
	id, session := e.ID().String(), e.Session
	argument := state.Value{Data: []byte(strconv.Quote(e.Run))}
	result := state.Result{Type: state.ResultValue, Value: &argument}
	suspend := &executions.Suspend{Session: session, Execution: id, Replays: true}
	await := func(kind, handle string) {
		suspend.Handles = []state.Reference{{Kind: kind, ID: handle}}
		t.ok(suspend)
	}
	call := func(task int, options state.Options) string {
		_, version := t.store.View().DeploymentByCode(e.Workspace, e.Code)
		return t.ok(&calls.SubmitStep{Session: session, Parent: id, Number: 1, Module: module, Target: taskName(version.Number, task),
			Type: state.TypeTask, Arguments: []state.Value{argument}, Options: options}).IDs().ExecutionID
	}
	switch first := e.Attempt == 1; {
	case e.Target == "trial" && first:
		suspend.Delay = waitDays * t.interval
		t.ok(&calls.SaveCheckpoints{Session: session, Execution: id,
			Observed: &calls.Observed{Number: 1, List: []state.Observation{{Kind: state.ObservedSleep, Value: t.now + suspend.Delay}}}}, suspend)
		return
	case e.Target == "trial" && e.Attempt == 2:
		await(state.KindExecution, call(0, state.Options{}))
		return
	case e.Target == "approval" && first:
		question := t.ask(&calls.SubmitInput{Session: session, Execution: id, Number: 1, Template: "Approve?",
			Schema: `{"type":"boolean"}`}).InputID
		t.questions = append(t.questions, question)
		await(state.KindInput, question)
		return
	case e.Target == "payment":
		wait := t.ask(&calls.AwaitEvent{EventCall: calls.EventCall{Session: session, Execution: id, Number: 1,
			Key: "paid:" + e.Run, Call: "1"}}).InputID
		if first {
			await(state.KindInput, wait)
			return
		}
		t.ok(&calls.ConsumeEvent{Session: session, Execution: id, Input: wait},
			&once.ClaimOnce{Session: session, Execution: id, Key: "ship:" + e.Run, Arguments: "a"})
	case e.Target == "order" && first:
		t.ok(&calls.StartRun{Session: session, Execution: id, Module: module, Target: "celery_task", IdempotencyKey: t.newID(), Transient: true})
		await(state.KindExecution, call(t.finished["order"], state.Options{Cache: &state.Cache{All: true}}))
		return
	case e.Target == "nightly":
		t.ok(&variables.ReadVariable{Session: session, Execution: id, Number: 1, Name: "cursor"},
			&variables.WriteVariable{Session: session, Execution: id, Number: 2, Name: "cursor", Value: argument})
	case e.Target == "train":
		key, size, err := t.blobs.Put(t.Context(), strings.NewReader(strconv.Quote(strings.Repeat("weights ", 20_000))))
		if err != nil {
			t.Fatal(err)
		}
		result.Value = &state.Value{BlobKey: key, Size: size}
	case e.Target == "celery_task":
		t.ok(&calls.SaveCheckpoints{Session: session, Execution: id, Writes: []query.CheckpointWrite{{Name: "_celery/started", Value: &state.Value{Data: []byte("1")}}}})
	}
	name := strings.TrimRight(e.Target, "0123456789")
	if t.finished[name]++; t.finished[name]%100 == 7*len(name)%100 { // not all on the same day
		result = state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError", Message: "invalid record in " + e.Run}}
	}
	t.ok(&executions.ReportResult{Session: session, Execution: id, Result: result})
}
