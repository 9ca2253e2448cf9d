package repair

import (
	"cmp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A repair never reorders the arguments of a step, because earlier repairs refer to their positions.
// A parameter that the step's signature lacks is added at its end.

// resolveArguments returns a copy of the request whose arguments all have positions in the step, and
// the signature that the step has after the repair.
func (r *RepairStep) resolveArguments(d *core.Decision, latest *state.Execution) (_ *RepairStep, stored state.Signature, err error) {
	step := d.Step(latest.ID().StepID())
	if len(r.Arguments) == 0 || step.Items > 0 {
		return r, step.Signature, nil
	}
	class, current := latest.Class(), step.Signature
	class.Code = query.CurrentCode(&d.View, latest)
	if signatures := query.CalleeOf(&d.View, class).Signatures; len(signatures) > 0 && signatures[0].HasNames() {
		current = signatures[0]
	}
	named := step.Arguments[:min(len(step.Arguments), len(step.Signature.Names()))]
	if _, problem := query.Rearrange(named, step.Signature, current); problem != "" {
		return nil, "", core.Refuse(core.CodeArgumentsMismatch, "the arguments of step %s do not fit the current %s, which %s: rerun it with --same-version, change its parameters back, or start a new run", r.Step, step.Target, problem)
	}
	resolved := *r
	resolved.Arguments, stored = slices.Clone(r.Arguments), step.Signature
	for i := range resolved.Arguments {
		a := &resolved.Arguments[i]
		if a.Value, err = d.Resolve(r.Workspace, a.Value); err != nil {
			return nil, "", err
		}
		if stored, err = r.resolveArgument(a, step.Target, stored, current); err != nil {
			return nil, "", err
		}
		if slices.ContainsFunc(resolved.Arguments[:i], func(other state.Argument) bool { return other.Index == a.Index }) {
			return nil, "", core.Refuse(core.CodeBadRequest, "argument %d of step %s is given twice", a.Index+1, r.Step)
		}
	}
	slices.SortFunc(resolved.Arguments, func(a, b state.Argument) int { return cmp.Compare(a.Index, b.Index) })
	return &resolved, stored, nil
}

// resolveArgument sets the position of a. It returns stored, with another parameter if a needs one.
func (r *RepairStep) resolveArgument(a *state.Argument, target string, stored, current state.Signature) (state.Signature, error) {
	names, parameters := stored.Names(), current.Parameters()
	position := a.Index // in the current signature
	switch {
	case !stored.HasNames() && a.Name != "":
		return "", core.Refuse(core.CodeBadRequest, "the arguments of step %s were stored without names: select %s by its position", r.Step, a.Name)
	case !stored.HasNames():
		return stored, nil
	case slices.Contains(names, a.Name):
		a.Index = slices.Index(names, a.Name)
		return stored, nil
	case a.Name != "":
		position = slices.Index(current.Names(), a.Name)
		if position < 0 {
			return "", core.Refuse(core.CodeBadRequest, "unknown parameter %s of %s, which has: %s", a.Name, target, cmp.Or(strings.Join(current.Names(), ", "), "none"))
		}
	case a.Index < len(names) || a.Index >= len(parameters):
		return stored, nil
	}
	index := slices.Index(stored.Positions(current), position)
	if isAppended := index < 0 && a.Index == len(names); a.Name == "" && !isAppended {
		return "", core.Refuse(core.CodeBadRequest, "the parameters of %s have changed since step %s was called, so argument %d is ambiguous: select it by name, such as %s", target, r.Step, a.Index+1, parameters[position].Name)
	}
	if index < 0 {
		index, stored = len(names), stored.With(parameters[position])
	}
	a.Index = index
	return stored, nil
}

// checkArguments refuses the repair if the current code cannot take the arguments of a step that it
// runs.
func (r *RepairStep) checkArguments(d *core.Decision, chain []*state.Execution, signature state.Signature) error {
	for i, e := range chain {
		step := *d.Step(e.ID().StepID())
		isProvided := i == 0 && r.Result != nil
		isLink := i > 0 && chain[i-1].Run != e.Run
		if isProvided || isLink {
			continue
		}
		if i == 0 {
			r.dropAddedArguments(d, &step, e)
			r.applyTo(&step, signature)
		}
		if err := d.CheckArguments(&step, e, e.Workspace); err != nil {
			return err
		}
	}
	return nil
}
