package schedules

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// nameArguments sets the Parameters of a plan from the workflow's current signature.
func nameArguments(d *core.Decision, workspace string, p *state.Plan) {
	p.ByName, p.Parameters = false, nil
	if w := d.Workflow(workspace, p.Module, p.Target); w != nil {
		if names := w.Signature().Names(); len(names) >= len(p.Arguments) {
			p.ByName, p.Parameters = true, append(p.Parameters, names[:len(p.Arguments)]...)
		}
	}
}

// copiesStoredArguments reports whether a plan is a backfill with the arguments of a schedule, which
// may have been given for an earlier signature. Those of a declared schedule are always current.
func copiesStoredArguments(d *core.Decision, workspace string, p state.Plan) bool {
	if p.Each == nil || p.Each.Schedule == "" {
		return false
	}
	original := d.Schedule(workspace, p.Each.Schedule)
	return original == nil || !original.Declared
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
	return ex.bind(s, s.Plan.Arguments)
}

// bind is like ScheduleArguments, for arguments that are in the same order as those of the schedule.
func (ex *ScheduleExplainer) bind(s *state.Schedule, arguments []state.Value) ([]state.Value, error) {
	p := s.Plan
	w := ex.view.Workflow(s.Workspace, p.Module, p.Target)
	hasNames := p.BindsByName() || p.Signature != "" && len(arguments) > 0
	switch {
	case w == nil && p.BindsByName():
		return arguments, core.Refuse(core.CodeBadRequest, "the workflow %s/%s is not registered", p.Module, p.Target)
	case w == nil, !hasNames:
		return arguments, nil
	}
	if _, known := ex.signatures[w]; !known {
		ex.signatures[w] = w.Signature()
	}
	stored, current := p.Signature, ex.signatures[w]
	if p.BindsByName() {
		stored = partialSignature(p.Parameters)
	}
	arranged, problem := query.Rearrange(arguments, stored, current)
	if problem != "" {
		return arguments, core.Refuse(core.CodeBadRequest, "%s %s: restore it, or set the schedule again", p.Target, problem)
	}
	if name := query.MissingArgument(arranged, current); name != "" {
		return arguments, core.Refuse(core.CodeBadRequest, "%s now requires the argument %s: give it a default, or set the schedule again", p.Target, name)
	}
	return arranged, nil
}

// partialSignature returns a signature for Plan.Parameters, which omits those after the last argument.
func partialSignature(names []string) state.Signature {
	var parameters []state.Parameter
	for _, name := range names {
		parameters = append(parameters, state.Parameter{Name: name})
	}
	return state.NewSignature(parameters)
}

// BlockedSchedule returns why a schedule's arguments or its calendar prevent further runs, or "". A
// backfill is never blocked, because it is paused if a run cannot start.
func (ex *ScheduleExplainer) BlockedSchedule(s *state.Schedule) string {
	if _, err := ex.ScheduleArguments(s); err != nil && s.Plan.Each == nil {
		return core.AsError(err).Message
	}
	return BlockedReason(ex.view, s)
}
