package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler"
)

// repairStep sets new arguments or a result for a step, or resumes it with the current code.
func (s *Server) repairStep(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.RepairStepRequest) (*apitype.Repaired, error) {
	q := &scheduler.RepairStep{RequestID: req.RequestID, Workspace: req.WorkspaceID, Step: req.Step,
		Note: req.Note, Alone: req.Alone, Repeat: req.Repeat, Check: req.Check}
	given := map[int]bind.Argument{} // by 1-based position; 0 is the result
	read := func(position int, field, text string) {
		if given[position] = bind.Parse(b, field, []string{"json", text}); len(given[position].Extra.References) > 0 {
			b.Invalid(field, "a plain value, without files")
		}
	}
	for key, text := range req.Arguments {
		if position, err := strconv.Atoi(key); err != nil || position < 1 {
			b.Invalid("arguments", `JSON strings keyed by 1-based position, as in {"2": "7"}`)
		} else {
			read(position, "arguments."+key, text)
		}
	}
	if b.Has("result") {
		read(0, "result", req.Result)
	}
	if b.Has("resultValue") {
		a, ok := bind.FromPython(req.ResultValue)
		if !ok || b.Has("result") || slices.ContainsFunc(a.Extra.References, func(r state.Reference) bool { return r.Kind != "fragment" }) {
			b.Invalid("resultValue", "a value as the Python client encodes it, without files or handles, in place of result")
		}
		given[0] = a
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	if err := s.checkWorkspace(ctx, r, q.Workspace); err != nil {
		return nil, err
	}
	for position, a := range given {
		if by := PrincipalOf(r.Context()); a.RunsCode() && !by.Allows(scheduler.RoleWorker) {
			return nil, &apitype.Error{Code: scheduler.CodeForbidden, Message: "the result is a Python object, which can run arbitrary code when it is read: this also requires the permissions of the role worker, but " + by.String() + " has the role " + by.Role,
				Hint: "pass the result as JSON with 'coflux runs repair --value', or use a token with the role admin"}
		}
		value, err := s.store(ctx, a)
		switch {
		case err != nil:
			return nil, err
		case position == 0:
			q.Result = &value
		default:
			q.Arguments = append(q.Arguments, state.Argument{Index: position - 1, Value: value})
		}
	}
	slices.SortFunc(q.Arguments, func(a, b state.Argument) int { return cmp.Compare(a.Index, b.Index) })
	answer, err := s.decideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return &apitype.Repaired{ExecutionID: answer.ExecutionID, GoesOn: answer.RunID}, nil
}

func newRepairDoc(r *state.Repair) *apitype.Repair {
	if r == nil {
		return nil
	}
	doc := &apitype.Repair{HandedIn: r.ResultProvided, Note: r.Note}
	var before []state.Value
	for _, a := range r.Former {
		if doc.Arguments = append(doc.Arguments, a.Index+1); !a.Added() {
			before = append(before, a.Value)
		}
		if bytes.HasPrefix(a.Value.Data, []byte(`"`)) {
			doc.Texts = append(doc.Texts, a.Index+1)
		}
	}
	doc.Before = preview.Arguments(before)
	return doc
}

// maxStepValues is the maximum number of calls and results that stepValues returns.
const maxStepValues = 1000

// stepValues serves the values needed to run a step on another machine.
func (s *Server) stepValues(w http.ResponseWriter, r *http.Request) (*apitype.StepValues, error) {
	v, run, err := s.readVisibleRun(w, r)
	if err != nil {
		return nil, err
	}
	number, _ := strconv.Atoi(r.PathValue("step")) // there is no step 0
	step := v.Step(state.StepID{Run: run.ID, Number: number})
	if step == nil {
		return nil, notFound("step", r.PathValue("step"))
	}
	var latest *state.Execution
	for e := range v.Attempts(step.ID()) {
		if run.shows(e) {
			latest = e
		}
	}
	if latest == nil {
		return nil, notFound("step", r.PathValue("step"))
	}
	g := valueCollector{v: v, run: run, doc: apitype.StepValues{Module: step.Module, Target: step.Target, Outside: latest.Tier == state.TierRoot || step.Edited, Items: step.Items,
		ScheduledAt: run.ScheduledAt, Zone: run.Zone, Calls: []apitype.FinishedCall{}, Batches: []apitype.FinishedCall{}, Results: map[string]apitype.ExactValue{}}}
	if s.HashSeed != nil {
		g.doc.HashSeed = int64(s.HashSeed())
	}
	g.doc.Arguments = g.values(step.Arguments)
	if step.Items > 0 {
		g.call(step.ID())
	}
	caller := latest
	if step.Item != nil && latest.Session == "" { // it ran only as part of its batch
		caller = cmp.Or(v.LatestAttempt(state.StepID{Run: run.ID, Number: step.Item.Batch}), latest)
	}
	for _, child := range newChildDocs(v, caller.ID()) {
		id, _ := state.ParseStepID(child.StepID)
		g.call(id)
	}
	return &g.doc, nil
}

// call adds a step to the document if it succeeded. Batches do not count toward maxStepValues,
// because each missing batch would repeat many calls.
func (g *valueCollector) call(id state.StepID) {
	s, e := g.v.Step(id), g.v.LatestAttempt(id)
	if s == nil || e == nil || !g.run.shows(e) {
		return
	}
	result := scheduler.Outcome(g.v, e.ID())
	if result == nil || result.Value == nil || s.Items == 0 && !g.hasRoom() {
		return
	}
	finished := apitype.FinishedCall{Module: s.Module, Target: s.Target, Arguments: g.values(originalArguments(g.v, s)), Result: g.value(result.Value)}
	if s.Items > 0 {
		g.doc.Batches = append(g.doc.Batches, finished)
	} else {
		g.doc.Calls = append(g.doc.Calls, finished)
	}
}

// originalArguments returns the arguments with which a step was called, before any repair.
func originalArguments(v *state.View, s *state.Step) []state.Value {
	arguments := slices.Clone(s.Arguments)
	for _, e := range slices.Backward(slices.Collect(v.Attempts(s.ID()))) {
		if e.Repair == nil {
			continue
		}
		for _, a := range slices.Backward(e.Repair.Former) {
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
	run visibleRun
	doc apitype.StepValues
}

func (g *valueCollector) hasRoom() bool {
	g.doc.Cut = g.doc.Cut || len(g.doc.Calls)+len(g.doc.Results) >= maxStepValues
	return !g.doc.Cut
}

func (g *valueCollector) values(all []state.Value) []apitype.ExactValue {
	out := []apitype.ExactValue{}
	for i := range all {
		out = append(out, g.value(&all[i]))
	}
	return out
}

func (g *valueCollector) value(value *state.Value) apitype.ExactValue {
	for _, ref := range value.References {
		id, ok := state.ParseExecutionID(ref.ID)
		if _, known := g.doc.Results[ref.ID]; known || !ok || ref.Kind != state.KindExecution {
			continue
		}
		if e := g.v.Execution(id); e == nil || !g.run.shows(e) {
			continue
		}
		if result := scheduler.Outcome(g.v, id); result != nil && result.Value != nil && g.hasRoom() {
			g.doc.Results[ref.ID] = apitype.ExactValue{} // values may refer to each other
			g.doc.Results[ref.ID] = g.value(result.Value)
		}
	}
	text, _ := json.Marshal(newValueDoc(g.v, value)) // never fails
	return apitype.ExactValue{Value: text, Exact: value.Exact, Masked: value.Sealed != nil}
}
