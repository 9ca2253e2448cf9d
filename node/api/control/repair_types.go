package control

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

// typedStep applies the annotations of a step to the JSON that a user gives it. Its zero value has none.
type typedStep struct {
	target   string
	names    []string // of the step's arguments
	types    apitype.FunctionTypes
	resultOf string // see state.Value
}

// readTypedStep returns the zero value if there is no such step, which the decision reports.
func readTypedStep(ctx context.Context, s *base.Service, workspace, stepID string) (typedStep, error) {
	id, _ := state.ParseStepID(stepID)
	v, err := runs.LocalRun(ctx, s, id.Run)
	if errors.Is(err, archive.ErrLost) {
		return typedStep{}, nil
	}
	if err != nil {
		return typedStep{}, err
	}
	step := v.Step(id)
	if step == nil || v.RunWorkspace(id.Run) != workspace {
		return typedStep{}, nil
	}
	typed := typedStep{target: step.Target, names: step.Signature.Names()}
	if types := runs.StepTypes(s, v, workspace, step); types != nil {
		typed.types = *types
	}
	typed.resultOf = step.Module + "/" + step.Target
	return typed, nil
}

// parameter returns the parameter with a name, or else that of the argument at a position, from 1.
func (t typedStep) parameter(position int, name string) apitype.Parameter {
	parameters := t.types.Parameters
	if name == "" && position <= len(t.names) {
		name = t.names[position-1]
	}
	index := position - 1
	if name != "" {
		index = slices.IndexFunc(parameters, func(p apitype.Parameter) bool { return p.Name == name })
	}
	if index < 0 || index >= len(parameters) {
		return apitype.Parameter{}
	}
	return parameters[index]
}

// storeArgument validates and stores the argument with a name, or else at a position.
func (t typedStep) storeArgument(
	ctx context.Context,
	s *base.Service,
	position int,
	name string,
	a bind.Argument,
) (state.Value, error) {
	a, problem, err := bind.ToParameter(t.target, t.parameter(position, name), a)
	if err != nil {
		return state.Value{}, err
	}
	if problem != "" {
		field := "arguments." + cmp.Or(name, strconv.Itoa(position))
		return state.Value{}, base.Invalid(field, "invalid", "the argument "+problem)
	}
	return values.StoreArgument(ctx, s, a)
}

// storeResult validates and stores a result that was given as JSON. It accepts null for every type,
// because the result of a call that has happened may be lost.
func (t typedStep) storeResult(ctx context.Context, s *base.Service, a bind.Argument) (state.Value, error) {
	if string(a.Text) == "null" {
		return values.StoreArgument(ctx, s, a)
	}
	a, problem, err := bind.ToParameter(t.target, apitype.Parameter{Name: "result", Schema: t.types.Result}, a)
	if err != nil {
		return state.Value{}, err
	}
	if problem != "" {
		return state.Value{}, base.Invalid("result", "invalid", "the "+problem)
	}
	a.Extra.ResultOf = t.resultOf
	return values.StoreArgument(ctx, s, a)
}
