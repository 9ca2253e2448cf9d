package backlog

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file checks the stored arguments of a run against the current definition of its workflow.

// definition has the fields of a state.Workflow's Definition that a move depends on.
type definition struct {
	QueuedRuns    string
	TaskSignature *taskSignature
	Parameters    []struct {
		Name   string
		Schema json.RawMessage
		shape  shape
	}
	signature state.Signature
}

func (m *Mover) definition(w *state.Workflow) *definition {
	if cached := m.definitions[w]; cached != nil {
		return cached
	}
	d := &definition{signature: w.Signature()}
	_ = json.Unmarshal(w.Definition, d) // the API has validated it
	for i := range d.Parameters {
		_ = json.Unmarshal(d.Parameters[i].Schema, &d.Parameters[i].shape) // what cannot be read accepts anything
	}
	if m.definitions == nil {
		m.definitions = map[*state.Workflow]*definition{}
	}
	m.definitions[w] = d
	return d
}

// callee returns what the nodes declare about the current code of a workflow.
func (m *Mover) callee(w *state.Workflow) query.Callee {
	callee, isCached := m.callees[w]
	if !isCached {
		code := m.view.CodeForModule(w.Workspace, w.Module)
		callee = query.CalleeOf(m.view, state.Class{Workspace: w.Workspace, Module: w.Module, Target: w.Name, Type: state.TypeWorkflow, Code: code})
		if m.callees == nil {
			m.callees = map[*state.Workflow]query.Callee{}
		}
		m.callees[w] = callee
	}
	return callee
}

// RecordParameters returns the hashes of the registered parameters of modules. Each workflow has one
// without a name, and each parameter one with and one without its schema.
func RecordParameters(v *state.View, workspace string, modules []string) (hashes []uint32) {
	m := NewMover(v)
	for _, module := range modules {
		for w := range v.ModuleWorkflows(workspace, module) {
			for i, p := range m.definition(w).Parameters {
				hashes = append(hashes, query.ParameterHash(w, 0, "", nil), query.ParameterHash(w, i, p.Name, nil), query.ParameterHash(w, i, p.Name, p.Schema))
			}
		}
	}
	slices.Sort(hashes)
	return slices.Clone(slices.Compact(hashes))
}

// misfit returns why the current code cannot run the root e, or nil.
func (m *Mover) misfit(e *state.Execution) *core.Error {
	if state.IsSent(e.Code) || e.Code == query.CurrentCode(m.view, e) {
		return nil
	}
	const hint = "let it run on its version, or cancel it"
	w := m.view.Workflow(e.Workspace, e.Module, e.Target)
	if w == nil {
		return &core.Error{Code: CodeWorkflowMissing, Message: "the current code lacks its workflow " + e.Module + "/" + e.Target, Hint: hint}
	}
	problem := m.checkArguments(e, w)
	if problem == "" {
		return nil
	}
	return &core.Error{Code: CodeArgumentsMismatch, Message: "its arguments do not fit the current " + e.Module + "/" + e.Target + ", which " + problem, Hint: hint}
}

// checkArguments returns a clause about the workflow, such as "requires the argument x", or "".
func (m *Mover) checkArguments(e *state.Execution, w *state.Workflow) string {
	step, current := m.view.Step(e.ID().StepID()), m.definition(w)
	byName := step.Signature.HasNames() && current.TaskSignature == nil
	if len(step.Arguments) > len(current.Parameters) && !byName {
		return "has fewer parameters"
	}
	if problem, isTask := current.TaskSignature.check(step.Arguments); isTask {
		return problem
	}
	_, version := m.view.DeploymentByCode(e.Workspace, e.Code)
	arguments, problem := step.Arguments, ""
	if byName {
		arguments, problem = m.bindByName(step, w)
	} else {
		problem = m.checkPositions(step, w, version)
	}
	if problem != "" {
		return problem
	}
	if name := query.MissingArgument(arguments, current.signature); name != "" {
		return "requires the argument " + name
	}
	for i, p := range current.Parameters {
		storedAt := i
		if byName && step.Signature != current.signature {
			storedAt = slices.Index(step.Signature.Names(), p.Name)
		}
		if query.IsGiven(arguments, i) && !query.HadParameter(version, w, storedAt, p.Name, p.Schema) && !p.shape.accepts(decodeValue(arguments[i])) {
			return "expects another type or other fields for " + p.Name
		}
	}
	return ""
}

// bindByName returns the arguments of a step in the order of the workflow's current parameters.
func (m *Mover) bindByName(step *state.Step, w *state.Workflow) (arguments []state.Value, problem string) {
	current := m.definition(w).signature
	if step.Signature == current {
		return step.Arguments, ""
	}
	if arguments, problem = query.Rearrange(step.Arguments, step.Signature, current); problem != "" {
		return nil, problem
	}
	return arguments, m.callee(w).Misfit(step)
}

// checkPositions compares the parameters of a step's version with the current ones, for a step that
// has no signature.
func (m *Mover) checkPositions(step *state.Step, w *state.Workflow, version *state.DeployedVersion) (problem string) {
	names := m.definition(w).signature.Names()
	if name := query.MovedParameter(version, w, names, len(step.Arguments)); name != "" {
		return "has the parameter " + name + " in another position"
	}
	if !query.HadParameter(version, w, 0, "", nil) {
		return ""
	}
	for i, name := range names {
		if query.IsGiven(step.Arguments, i) && !query.HadParameter(version, w, i, name, nil) {
			return "has the parameter " + name + " in place of another"
		}
	}
	return ""
}

// taskSignature describes the function of a Celery or Django task, whose workflow has other
// parameters. pyexec/sdk/coflux/_definitions/_manifest.py writes it.
type taskSignature struct {
	Format                         string
	Positional, Keywords, Required []string
	VarArgs, VarKeywords           bool
}

// check is like checkArguments. isTask is false if the arguments are those of an ordinary call.
func (s *taskSignature) check(arguments []state.Value) (problem string, isTask bool) {
	if s == nil || len(arguments) == 0 {
		return "", false
	}
	if s.Format == "celery" { // see celery/_messages.py
		if len(arguments) == 1 {
			return s.bind(decodeValue(arguments[0]), map[string]any{}), true
		}
		return s.bind(decodeValue(arguments[0]), decodeValue(arguments[1])), true
	}
	envelope, _ := decodeValue(arguments[len(arguments)-1]).(map[string]any) // see django/_calls.py
	layout, isTask := envelope["task_arguments"].([]any)
	if !isTask || envelope["unmatched_arguments"] != nil || len(layout) >= len(arguments) {
		return "", isTask || arguments[len(arguments)-1].BlobKey != ""
	}
	args, kwargs := []any{}, map[string]any{}
	for i, how := range layout {
		switch name, isGiven := how.(string); {
		case !isGiven:
		case name == "":
			args = append(args, nil)
		case name != "*" && name != "**":
			kwargs[name] = nil
		default:
			switch rest := decodeValue(arguments[i]).(type) {
			case []any:
				args = append(args, rest...)
			case map[string]any:
				maps.Copy(kwargs, rest)
			default:
				return "", true
			}
		}
	}
	return s.bind(args, kwargs), true
}

// bind applies Python's rules to a call. It accepts one that cannot be read.
func (s *taskSignature) bind(positional, named any) string {
	args, isList := positional.([]any)
	kwargs, isDict := named.(map[string]any)
	if !isList || !isDict {
		return ""
	}
	if len(args) > len(s.Positional) && !s.VarArgs {
		return fmt.Sprintf("takes at most %d by position, not %d", len(s.Positional), len(args))
	}
	byPosition := s.Positional[:min(len(args), len(s.Positional))]
	for _, name := range slices.Sorted(maps.Keys(kwargs)) {
		if isKnown := slices.Contains(s.Keywords, name); isKnown && slices.Contains(byPosition, name) {
			return "would get the argument " + name + " twice"
		} else if !isKnown && !s.VarKeywords {
			return "has no parameter " + name
		}
	}
	for _, name := range s.Required {
		if _, byName := kwargs[name]; !byName && !slices.Contains(byPosition, name) {
			return "requires the argument " + name
		}
	}
	return ""
}
