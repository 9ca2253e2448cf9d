package runs

import (
	"maps"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// LabelRun sets labels on the run of an execution.
type LabelRun struct {
	Session, Execution string
	// Labels replace existing labels with the same names. An empty value removes the label.
	Labels state.Labels
}

func (r *LabelRun) SessionField() *string { return &r.Session }

func (r *LabelRun) Decide(d *core.Decision) (core.NoResponse, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return core.NoResponse{}, err
	}
	run := *d.Run(e.Run)
	run.Labels = run.Labels.With(r.Labels)
	if err := core.CheckLabels(run.Labels); err != nil {
		return core.NoResponse{}, err
	}
	if !maps.Equal(run.Labels, d.Run(e.Run).Labels) {
		d.Put(&run)
	}
	return core.NoResponse{}, nil
}
