package control

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/runs"
	stateapi "github.com/coflux-mesh/coflux/node/api/state"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

// RepairStep sets new arguments or a result for a step, or resumes it with the current code.
func RepairStep(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.RepairStepRequest) (*apitype.Repaired, error) {
	q := &repair.RepairStep{RequestID: req.RequestID, Workspace: req.WorkspaceID, Step: req.Step,
		Note: req.Note, Alone: req.Alone, Repeat: req.Repeat, Check: req.Check}
	type selector struct {
		position int // from 1, or 0 for a name and for the result
		name     string
	}
	supplied := map[selector]bind.Argument{}
	parse := func(key selector, field, text string) {
		supplied[key] = bind.Parse(b, field, []string{"json", text})
	}
	for key, text := range req.Arguments {
		if position, err := strconv.Atoi(key); err == nil && position >= 1 {
			parse(selector{position: position}, "arguments."+key, text)
		} else if err != nil && fields.PlainText.MatchString(key) {
			parse(selector{name: key}, "arguments."+key, text)
		} else {
			b.Invalid("arguments", `JSON strings keyed by 1-based position or by name, as in {"2": "7"}`)
		}
	}
	if b.Has("result") {
		parse(selector{}, "result", req.Result)
	}
	if b.Has("resultValue") {
		a, ok := bind.FromPython(req.ResultValue)
		if !ok || b.Has("result") || slices.ContainsFunc(a.Extra.References, func(r state.Reference) bool { return r.Kind != "fragment" }) {
			b.Invalid("resultValue", "a value as the Python client encodes it, without files or handles, in place of result")
		}
		supplied[selector{}] = a
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	staleWarning, err := reloadStep(s, r, q.Workspace, q.Step)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	step, err := readTypedStep(ctx, s, q.Workspace, q.Step)
	if err != nil {
		return nil, err
	}
	for key, a := range supplied {
		if principal := base.PrincipalFromContext(r.Context()); a.RunsCode() && !principal.Allows(core.RoleWorker) {
			return nil, &apitype.Error{Code: core.CodeForbidden, Message: "the result is a Python object, which can run arbitrary code when it is read: this also requires the permissions of the role worker, but " + principal.String() + " has the role " + principal.Role,
				Hint: "pass the result as JSON with 'coflux runs repair --value', or use a token with the admin role"}
		}
		var value state.Value
		switch {
		case key != selector{}:
			value, err = step.storeArgument(ctx, s, key.position, key.name, a)
			q.Arguments = append(q.Arguments, state.Argument{Index: key.position - 1, Name: key.name, Value: value})
		case b.Has("resultValue"):
			value, err = values.StoreArgument(ctx, s, a)
			q.Result = &value
		default:
			value, err = step.storeResult(ctx, s, a)
			q.Result = &value
		}
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(q.Arguments, func(a, b state.Argument) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Name, b.Name))
	})
	reply, err := s.DecideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return &apitype.Repaired{ExecutionID: reply.ExecutionID, GoesOn: reply.RunID, Warning: staleWarning}, nil
}

// maxStepValues is the maximum number of calls and results that StepValues returns.
const maxStepValues = 1000

// StepValues serves the values needed to run a step on another machine.
func StepValues(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.StepValues, error) {
	v, run, err := runs.ReadVisibleRun(s, w, r)
	if err != nil {
		return nil, err
	}
	number, _ := strconv.Atoi(r.PathValue("step")) // there is no step 0
	step := v.Step(state.StepID{Run: run.ID, Number: number})
	if step == nil {
		return nil, base.NotFound("step", r.PathValue("step"))
	}
	if state.IsSent(v.LatestAttempt(step.ID()).Code) {
		return nil, &apitype.Error{Code: core.CodeBadRequest, Message: "the code of step " + step.ID().String() + " was sent from a notebook or script, so it is not in your project",
			Hint: "debug the function there, by calling it without coflux.connect()"}
	}
	var latest *state.Execution
	for e := range v.Attempts(step.ID()) {
		if run.ShowsExecution(e) {
			latest = e
		}
	}
	if latest == nil {
		return nil, base.NotFound("step", r.PathValue("step"))
	}
	collector := valueCollector{v: v, run: run, doc: apitype.StepValues{Module: step.Module, Target: step.Target, Outside: latest.Tier == state.TierRoot || step.Edited, Items: step.Items,
		ScheduledAt: run.ScheduledAt, Zone: run.Zone, Calls: []apitype.FinishedCall{}, Batches: []apitype.FinishedCall{}, Results: map[string]apitype.ExactValue{}}}
	principal := base.PrincipalFromContext(r.Context())
	workspace := v.Workspace(latest.Workspace)
	collector.unmasks = principal.Allows(core.RoleWorker) && workspace != nil &&
		principal.CheckWorkspace(workspace) == nil
	if s.HashSeed != nil {
		collector.doc.HashSeed = int64(s.HashSeed())
	}
	collector.doc.Arguments, collector.doc.Signature = collector.values(step.Arguments), string(step.Signature)
	collector.doc.State = stateapi.NewStateReads(v, latest)
	if step.Items > 0 {
		collector.addCall(step.ID())
	}
	collector.addEvents(latest)
	caller := latest
	if step.Item != nil && latest.Session == "" { // it ran only as part of its batch
		caller = cmp.Or(v.LatestAttempt(state.StepID{Run: run.ID, Number: step.Item.Batch}), latest)
	}
	for _, child := range runs.NewChildDocs(v, caller.ID()) {
		id, _ := state.ParseStepID(child.StepID)
		collector.addCall(id)
	}
	return &collector.doc, nil
}

// addCall adds a step to the document if it succeeded. Batches do not count toward maxStepValues,
// because each missing batch would repeat many calls.
func (c *valueCollector) addCall(id state.StepID) {
	s, e := c.v.Step(id), c.v.LatestAttempt(id)
	if s == nil || e == nil || !c.run.ShowsExecution(e) {
		return
	}
	result := query.Outcome(c.v, e.ID())
	if result == nil || result.Value == nil || s.Items == 0 && !c.hasRoom() {
		return
	}
	finished := apitype.FinishedCall{Module: s.Module, Target: s.Target, Arguments: c.values(originalArguments(c.v, s)), Result: c.value(result.Value)}
	if s.Items > 0 {
		c.doc.Batches = append(c.doc.Batches, finished)
	} else {
		c.doc.Calls = append(c.doc.Calls, finished)
	}
}

// originalArguments returns the arguments with which a step was called, before any repair.
func originalArguments(v *state.View, s *state.Step) []state.Value {
	arguments := slices.Clone(s.Arguments)
	for _, e := range slices.Backward(slices.Collect(v.Attempts(s.ID()))) {
		if e.Repair == nil {
			continue
		}
		for _, a := range slices.Backward(e.Repair.OldArguments) {
			switch {
			case a.Index >= len(arguments): // dropped by a later repair
			case a.Added():
				arguments = arguments[:a.Index]
			default:
				arguments[a.Index] = a.Value
			}
		}
	}
	return arguments
}

// valueCollector collects values, and the results that their handles refer to.
type valueCollector struct {
	v   *state.View
	run runs.VisibleRun
	doc apitype.StepValues
	// unmasks is set if the caller may read the arguments of secret types, as the tasks do.
	unmasks bool
}

func (c *valueCollector) hasRoom() bool {
	c.doc.Cut = c.doc.Cut || len(c.doc.Calls)+len(c.doc.Results) >= maxStepValues
	return !c.doc.Cut
}

func (c *valueCollector) values(all []state.Value) []apitype.ExactValue {
	out := []apitype.ExactValue{}
	for i := range all {
		out = append(out, c.value(&all[i]))
	}
	return out
}

func (c *valueCollector) value(value *state.Value) apitype.ExactValue {
	if c.unmasks {
		value = new(*value)
		value.Display = nil
	}
	for _, ref := range value.References {
		id, ok := state.ParseExecutionID(ref.ID)
		if _, seen := c.doc.Results[ref.ID]; seen || !ok || ref.Kind != state.KindExecution {
			continue
		}
		if e := c.v.Execution(id); e == nil || !c.run.ShowsExecution(e) {
			continue
		}
		if result := query.Outcome(c.v, id); result != nil && result.Value != nil && c.hasRoom() {
			c.doc.Results[ref.ID] = apitype.ExactValue{} // values may refer to each other
			c.doc.Results[ref.ID] = c.value(result.Value)
		}
	}
	return *stateapi.NewExactValue(c.v, value)
}

// addEvents adds the outcomes of a step's event waits to the document.
func (c *valueCollector) addEvents(e *state.Execution) {
	for _, in := range runs.StepEventInputs(c.v, e) {
		if in.Response == nil {
			continue
		}
		recorded := apitype.RecordedEvent{Key: in.Event.Key}
		if in.Response.Value != nil {
			value := c.value(in.Response.Value)
			recorded.Value = &value
		}
		c.doc.Events = append(c.doc.Events, recorded)
	}
}
