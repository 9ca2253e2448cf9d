package runs

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
)

// StepTypes returns the annotations of a step's current code, or nil. A node that has not imported that
// code knows only the parameters of workflows.
func StepTypes(s *base.Service, v *state.View, workspace string, step *state.Step) *apitype.FunctionTypes {
	if step.Sent != nil || step.Items > 0 {
		return nil
	}
	if types := s.Modules.FunctionTypes(v, workspace, step.Module, step.Target); types != nil {
		return types
	}
	if parameters, ok := definition.Parameters(v, workspace, step.Module, step.Target); ok {
		return &apitype.FunctionTypes{Parameters: apitype.OrEmpty(parameters)}
	}
	return nil
}
