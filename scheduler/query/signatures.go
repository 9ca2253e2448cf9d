package query

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A step stores its arguments together with the signature for which they were given, and the process
// that runs it binds them to its own function. This file applies the same rule before that, so that
// a command can refuse code that the arguments do not fit (../core/DESIGN.md, "Arguments and signatures").

// RegisteredSignature returns the signature of a workflow, or "" if it is not registered.
func RegisteredSignature(v *state.View, workspace, module, target string) state.Signature {
	if w := v.Workflow(workspace, module, target); w != nil {
		return w.Signature()
	}
	return ""
}

// IsGiven reports whether there is an argument at a position, as opposed to the parameter's default.
func IsGiven(arguments []state.Value, position int) bool {
	return position < len(arguments) && !bytes.Equal(arguments[position].Data, DefaultArgument.Data)
}

// Rearrange returns arguments that were given for one signature in the order of another. If one of
// them has no parameter there, it returns them unchanged, with a clause about the function, such as
// "no longer has the parameter x".
func Rearrange(arguments []state.Value, from, to state.Signature) (_ []state.Value, problem string) {
	if from == to || !from.HasNames() || !to.HasNames() {
		return arguments, ""
	}
	positions := from.Positions(to)
	for i := len(positions); i < len(to.Names()) && !slices.Contains(positions, i); i++ {
		positions = append(positions, i) // a surplus argument has no name, so it keeps its position
	}
	var arranged []state.Value
	for i, argument := range arguments {
		switch {
		case !IsGiven(arguments, i):
			continue
		case i >= len(positions):
			return arguments, "has no parameter for argument " + strconv.Itoa(i+1)
		case positions[i] < 0:
			return arguments, "no longer has the parameter " + from.Names()[i]
		}
		for len(arranged) <= positions[i] {
			arranged = append(arranged, DefaultArgument)
		}
		arranged[positions[i]] = argument
	}
	return arranged, ""
}

// MissingArgument returns the name of the first required parameter without an argument, or "".
func MissingArgument(arguments []state.Value, signature state.Signature) string {
	for i, p := range signature.Parameters() {
		if p.Required() && !IsGiven(arguments, i) {
			return p.Name
		}
	}
	return ""
}

// Callee describes the function that the executions of a class run.
type Callee struct {
	// Signatures has several elements if the local files of nodes differ, and none if it is unknown.
	Signatures []state.Signature
}

// CalleeOf returns what the sessions declare about a class. A workflow's registration stands in for
// code that they have not declared yet.
func CalleeOf(v *state.View, c state.Class) (callee Callee) {
	c = c.Untagged()
	for s := range v.SessionsByWorkspace(c.Workspace) {
		i := slices.IndexFunc(s.Targets, func(t state.DeclaredTarget) bool { return t.Name == c.Target && t.Class(s.Workspace) == c })
		if i < 0 || s.State == state.SessionLost {
			continue
		}
		signature := s.Targets[i].Signature
		if signature != "" && !slices.Contains(callee.Signatures, signature) {
			callee.Signatures = append(callee.Signatures, signature)
		}
	}
	if callee.Signatures == nil && c.Code == v.CodeForModule(c.Workspace, c.Module) {
		if signature := RegisteredSignature(v, c.Workspace, c.Module, c.Target); signature != "" {
			callee.Signatures = []state.Signature{signature}
		}
	}
	return callee
}

// Misfit returns a clause about why the function cannot take the arguments of a step, or "". If
// nodes have different files, it is enough that one of them can.
func (c Callee) Misfit(s *state.Step) (problem string) {
	arguments := s.Arguments
	if s.Items > 0 || !s.Signature.HasNames() { // the arguments of a batch are inside one value
		return ""
	}
	for _, signature := range c.Signatures {
		if problem = misfit(arguments, s.Signature, signature); problem == "" {
			break
		}
	}
	return problem
}

func misfit(arguments []state.Value, from, to state.Signature) string {
	if from == to || !to.HasNames() {
		return ""
	}
	arranged, problem := Rearrange(arguments, from, to)
	if problem != "" {
		return problem
	}
	if name := MissingArgument(arranged, to); name != "" && !from.IsStub() { // a decorator may supply what a stub omits
		return "requires the argument " + name
	}
	return ""
}

// ParameterHash returns an element of state.DeployedVersion.Parameters, so it must never change.
func ParameterHash(w *state.Workflow, position int, name string, schema []byte) uint32 {
	return uint32(state.TargetHash(w.Module, w.Name+" "+strconv.Itoa(position)+" "+name+" "+string(schema)))
}

// HadParameter reports whether a workflow had a parameter in a replaced version, which may be nil.
func HadParameter(version *state.DeployedVersion, w *state.Workflow, position int, name string, schema []byte) (found bool) {
	if version != nil {
		_, found = slices.BinarySearch(version.Parameters, ParameterHash(w, position, name, schema))
	}
	return found
}

// MovedParameter returns the first of a workflow's current parameters that had another of the first
// count positions in a replaced version, or "".
func MovedParameter(version *state.DeployedVersion, w *state.Workflow, names []string, count int) string {
	for i, name := range names {
		for earlier := range count {
			if earlier != i && HadParameter(version, w, earlier, name, nil) {
				return name
			}
		}
	}
	return ""
}

// DefaultArgument makes Python use the default of a parameter.
var DefaultArgument = state.Value{Data: []byte(`{"type":"default"}`)}
