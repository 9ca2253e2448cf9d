package scheduler

import (
	"bytes"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// defaultArgument makes Python use the default of a parameter.
var defaultArgument = state.Value{Data: []byte(`{"type":"default"}`)}

// nameArguments sets the Parameters of a plan from the workflow's current signature.
func (d *decision) nameArguments(workspace string, p *state.Plan) {
	p.Parameters = nil
	if w := d.Workflow(workspace, p.Module, p.Target); w != nil && len(p.Arguments) > 0 {
		if names := w.ParameterNames(); len(names) >= len(p.Arguments) {
			p.Parameters = names[:len(p.Arguments)]
		}
	}
}

// ScheduleArguments returns the arguments of a plan in the current order of the workflow's parameters.
// With an error, it returns them as they are stored.
func ScheduleArguments(v *state.View, workspace string, p state.Plan) ([]state.Value, error) {
	if len(p.Parameters) == 0 || len(p.Parameters) != len(p.Arguments) {
		return p.Arguments, nil
	}
	w := v.Workflow(workspace, p.Module, p.Target)
	if w == nil {
		return p.Arguments, refuse(CodeBadRequest, "the workflow %s/%s is not registered", p.Module, p.Target)
	}
	var arguments []state.Value
	names := w.ParameterNames()
	for i, name := range p.Parameters {
		if bytes.Equal(p.Arguments[i].Data, defaultArgument.Data) {
			continue
		}
		position := slices.Index(names, name)
		if position < 0 {
			return p.Arguments, refuse(CodeBadRequest, "%s no longer has the parameter %s: restore it, or set the schedule again", p.Target, name)
		}
		for len(arguments) <= position {
			arguments = append(arguments, defaultArgument)
		}
		arguments[position] = p.Arguments[i]
	}
	return arguments, nil
}
