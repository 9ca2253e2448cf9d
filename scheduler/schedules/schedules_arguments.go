package schedules

import (
	"bytes"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// nameArguments sets the Parameters of a plan from the workflow's current signature.
func nameArguments(d *core.Decision, workspace string, p *state.Plan) {
	p.ByName, p.Parameters = false, nil
	if w := d.Workflow(workspace, p.Module, p.Target); w != nil {
		if names := w.Signature().Names; len(names) >= len(p.Arguments) {
			p.ByName, p.Parameters = true, append(p.Parameters, names[:len(p.Arguments)]...)
		}
	}
}

// ScheduleExplainer explains why schedules start no runs. It is valid for a single view of the state.
type ScheduleExplainer struct {
	*why.Explainer
	view       *state.View
	signatures map[*state.Workflow]state.Signature
}

// NewScheduleExplainer returns a ScheduleExplainer for the state v.
func NewScheduleExplainer(v *state.View) *ScheduleExplainer {
	return &ScheduleExplainer{Explainer: why.NewExplainer(v), view: v, signatures: map[*state.Workflow]state.Signature{}}
}

// ScheduleArguments returns the arguments of a schedule in the current order of the workflow's
// parameters. If they do not fit, it returns them as they are stored, with an error.
func (ex *ScheduleExplainer) ScheduleArguments(s *state.Schedule) ([]state.Value, error) {
	p := s.Plan
	if !p.BindsByName() {
		return p.Arguments, nil
	}
	w := ex.view.Workflow(s.Workspace, p.Module, p.Target)
	if w == nil {
		return p.Arguments, core.Refuse(core.CodeBadRequest, "the workflow %s/%s is not registered", p.Module, p.Target)
	}
	if _, known := ex.signatures[w]; !known {
		ex.signatures[w] = w.Signature()
	}
	return bindByName(p, ex.signatures[w])
}

func bindByName(p state.Plan, signature state.Signature) (arguments []state.Value, err error) {
	var given []string
	for i, name := range p.Parameters {
		if bytes.Equal(p.Arguments[i].Data, core.DefaultArgument.Data) {
			continue
		}
		position := slices.Index(signature.Names, name)
		if position < 0 {
			return p.Arguments, core.Refuse(core.CodeBadRequest, "%s no longer has the parameter %s: restore it, or set the schedule again", p.Target, name)
		}
		for len(arguments) <= position {
			arguments = append(arguments, core.DefaultArgument)
		}
		arguments[position], given = p.Arguments[i], append(given, name)
	}
	for _, name := range signature.Required {
		if !slices.Contains(given, name) {
			return p.Arguments, core.Refuse(core.CodeBadRequest, "%s now requires the argument %s: give it a default, or set the schedule again", p.Target, name)
		}
	}
	return arguments, nil
}

// BlockedSchedule returns why a schedule's arguments or its calendar prevent further runs, or "". A
// backfill is never blocked, because it is paused if a run cannot start.
func (ex *ScheduleExplainer) BlockedSchedule(s *state.Schedule) string {
	if _, err := ex.ScheduleArguments(s); err != nil && s.Plan.Each == nil {
		return core.AsError(err).Message
	}
	return BlockedReason(ex.view, s)
}
