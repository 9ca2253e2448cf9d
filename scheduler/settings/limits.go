package settings

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// SetLimit sets the concurrency or rate limit for a name, overriding what targets declare.
type SetLimit struct {
	// RequestID is an optional ULID. A duplicate request with the same ID has no effect.
	RequestID, Workspace string
	// Name may contain placeholders: customer:{id} matches the names of all customers that have no
	// limit of their own.
	Name string
	Most int // max concurrency
	// Rate, if non-nil, is set instead of Most.
	Rate *state.Rate `codec:",omitempty"`
	// Clear restores the declared concurrency and rate.
	Clear bool
	By    string // the caller's name, "" if it has none
}

func (r *SetLimit) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	if previous, err := d.PreviousResponse(r.RequestID); previous != "" || err != nil {
		return core.WorkspaceResponse{WorkspaceID: previous}, err
	}
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return core.WorkspaceResponse{}, err
	}
	if err := core.CheckLimit(r.Name, r.Most, r.Rate); err != nil {
		return core.WorkspaceResponse{}, err
	}
	old := d.Limit(r.Workspace, r.Name)
	switch wasPaused := endPause(d, r.Workspace, r.Name); {
	case !r.Clear:
		d.Put(r.applyTo(old, d.Now))
	case old != nil:
		d.Delete(old)
	case !wasPaused:
		for limit, deployment := range d.ProjectLimits(r.Workspace) {
			if limit.Name == r.Name {
				return core.WorkspaceResponse{}, DeclaredSetting("limit", r.Name, deployment)
			}
		}
		return core.WorkspaceResponse{}, core.Refuse(core.CodeNotFound,
			"no limit was set for %s in this workspace, so there is nothing to clear", r.Name)
	}
	d.StoreResponse(r.RequestID, r.Workspace)
	return core.WorkspaceResponse{WorkspaceID: r.Workspace}, nil
}

// applyTo returns the limit with either its concurrency or its rate updated.
func (r *SetLimit) applyTo(old *state.Limit, now int64) *state.Limit {
	l := &state.Limit{Workspace: r.Workspace, Name: r.Name, Max: state.MaxNotSet}
	if old != nil {
		*l = *old
	}
	if l.SetAt, l.SetBy = now, r.By; r.Rate != nil {
		l.Rate = r.Rate
	} else {
		l.Max = r.Most
	}
	return l
}

// endPause ends the pause of the named rate limit, and reports whether there was one.
func endPause(d *core.Decision, workspace, name string) bool {
	old := d.Starts(workspace, name)
	if old == nil || old.PausedUntil <= d.Now {
		return false
	}
	resumed := *old
	resumed.PausedUntil = 0
	d.Put(&resumed)
	for _, c := range slices.Collect(d.GatedTargets()) {
		// Without a version of the limits, the gate is checked again.
		gate := &state.Gate{Workspace: c.Workspace, Module: c.Module, Target: c.Target, Type: c.Type, Code: c.Code, Name: name}
		if c.Workspace == workspace && d.HasGate(gate) {
			d.Put(gate)
		}
	}
	return true
}
