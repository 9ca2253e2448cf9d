package backlog

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// This file checks the stored arguments of a run against the current definition of its workflow.

// definition has the fields of a state.Workflow's Definition that a move depends on.
type definition struct {
	QueuedRuns    string
	TaskSignature *taskSignature
	Parameters    []struct {
		Name     string
		Default  *string
		Optional bool
		Schema   json.RawMessage
		shape    shape
	}
}

func (m *Mover) definition(w *state.Workflow) *definition {
	if cached := m.definitions[w]; cached != nil {
		return cached
	}
	d := new(definition)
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

// parameterHash returns an element of state.DeployedVersion.Parameters, so it must never change.
func parameterHash(w *state.Workflow, position int, name string, schema []byte) uint32 {
	return uint32(state.TargetHash(w.Module, w.Name+" "+strconv.Itoa(position)+" "+name+" "+string(schema)))
}

// RecordParameters returns the hashes of the registered parameters of modules. Each workflow has one
// without a name, and each parameter one with and one without its schema.
func RecordParameters(v *state.View, workspace string, modules []string) (hashes []uint32) {
	m := NewMover(v)
	for _, module := range modules {
		for w := range v.ModuleWorkflows(workspace, module) {
			for i, p := range m.definition(w).Parameters {
				hashes = append(hashes, parameterHash(w, 0, "", nil), parameterHash(w, i, p.Name, nil), parameterHash(w, i, p.Name, p.Schema))
			}
		}
	}
	slices.Sort(hashes)
	return slices.Clone(slices.Compact(hashes))
}

// misfit returns why the current code cannot run the root e, or nil. Arguments are stored by position,
// so a parameter with a new name may have a new meaning. allowRenames assumes that it does not.
func (m *Mover) misfit(e *state.Execution, allowRenames bool) *core.Error {
	if state.IsSent(e.Code) || e.Code == core.CurrentCode(m.view, e) {
		return nil
	}
	const hint = "let it run on its version, or cancel it"
	w := m.view.Workflow(e.Workspace, e.Module, e.Target)
	if w == nil {
		return &core.Error{Code: CodeWorkflowMissing, Message: "the current code lacks its workflow " + e.Module + "/" + e.Target, Hint: hint}
	}
	arguments := m.view.Step(e.ID().StepID()).Arguments
	problem := m.checkArguments(e, w, arguments, allowRenames)
	if problem == "" {
		return nil
	}
	return &core.Error{Code: CodeArgumentsMismatch, Message: "its arguments do not fit the current " + e.Module + "/" + e.Target + ", which " + problem, Hint: hint}
}

// checkArguments returns a clause about the workflow, such as "requires the argument x", or "".
func (m *Mover) checkArguments(e *state.Execution, w *state.Workflow, arguments []state.Value, allowRenames bool) string {
	parameters := m.definition(w).Parameters
	if len(arguments) > len(parameters) {
		return "has fewer parameters"
	}
	if problem, isTask := m.definition(w).TaskSignature.check(arguments); isTask {
		return problem
	}
	_, version := m.view.DeploymentByCode(e.Workspace, e.Code)
	had := func(position int, name string, schema []byte) (found bool) {
		if version != nil {
			_, found = slices.BinarySearch(version.Parameters, parameterHash(w, position, name, schema))
		}
		return found
	}
	for i, p := range parameters {
		isGiven := i < len(arguments) && !bytes.Equal(arguments[i].Data, core.DefaultArgument.Data)
		if !isGiven && p.Default == nil && !p.Optional {
			return "requires the argument " + p.Name
		}
		if had(i, p.Name, p.Schema) {
			continue
		}
		for earlier := range arguments {
			if earlier != i && had(earlier, p.Name, nil) {
				return "has the parameter " + p.Name + " in another position"
			}
		}
		if isGiven && !allowRenames && had(0, "", nil) && !had(i, p.Name, nil) {
			return "has the parameter " + p.Name + " in place of another"
		}
		if isGiven && !p.shape.accepts(decodeValue(arguments[i])) {
			return "expects another type or other fields for " + p.Name
		}
	}
	return ""
}

// taskSignature describes the function of a Celery or Django task, whose workflow has other
// parameters. pyexec/sdk/coflux/_signatures/_manifest.py writes it.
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
