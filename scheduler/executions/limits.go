package executions

import "github.com/coflux-mesh/coflux/scheduler/core"

// KeepLimits records the keep_limits option of a running execution's code. It is idempotent.
type KeepLimits struct {
	Session, Execution string
	Keep               bool
}

func (r *KeepLimits) SessionField() *string { return &r.Session }

func (r *KeepLimits) Decide(d *core.Decision) (core.NoResponse, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return core.NoResponse{}, err
	}
	if e.KeepLimits == nil || *e.KeepLimits != r.Keep {
		updated := *e
		updated.KeepLimits = new(r.Keep)
		d.Put(&updated)
	}
	return core.NoResponse{}, nil
}
