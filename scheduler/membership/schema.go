package membership

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// SchemaRaiseDelay is how long, in milliseconds, every node must have supported a schema number
// before the leader raises the committed number even though nothing uses the new formats. Until
// then the mesh can be downgraded.
const SchemaRaiseDelay = 24 * 60 * 60 * 1000

// RaiseSchema raises the committed schema number to the baseline, or to the one that every node has
// supported for long enough. The leader issues it in a new mesh, and when SchemaDue returns a number.
// It is idempotent.
type RaiseSchema struct {
	now bool // not encoded, so only the leader itself can set it
}

// RaiseSchemaNow returns a request that has the effect of the first use of the newest format.
func RaiseSchemaNow() *RaiseSchema { return &RaiseSchema{now: true} }

func (r *RaiseSchema) Decide(d *core.Decision) (core.NoResponse, error) {
	CommitBaseline(d)
	if r.now {
		return core.NoResponse{}, d.Allow(d.Formats.Latest())
	}
	if to := SchemaDue(&d.View, d.Now); to > 0 {
		d.PutSchema(to, "every node has run a newer version for a day")
	}
	return core.NoResponse{}, nil
}

// CommitBaseline commits the schema number of the previous release, which stops all older versions.
func CommitBaseline(d *core.Decision) {
	if state.IsUnsupported(d.StoredSchema()) {
		d.PutSchema(state.Baseline, "")
	}
}

// SchemaDue returns the number to which the committed schema number should be raised, or 0 if it
// should not change.
func SchemaDue(v *state.View, now int64) int {
	to := 0
	for m := range v.Members() {
		switch {
		case m.Removed:
		case m.Supports(v.Schema()+1) && m.SchemaAt+SchemaRaiseDelay <= now:
			if to == 0 || m.Schema < to {
				to = m.Schema
			}
		default:
			return 0
		}
	}
	if to == 0 || len(v.OutdatedNodes(to)) > 0 {
		return 0 // a worker is older
	}
	return to
}

// DowngradeDeadline returns the log time at which the leader rules out a downgrade although no new
// feature has been used, or 0 if it will not: a node or worker is not upgraded, or the new version
// has the same formats.
func DowngradeDeadline(v *state.View, downgrade state.Downgrade) (at int64) {
	if !downgrade.Possible || len(v.OutdatedNodes(downgrade.Schema+1)) > 0 {
		return 0
	}
	for m := range v.Members() {
		if !m.Removed {
			at = max(at, m.SchemaAt+SchemaRaiseDelay)
		}
	}
	return at
}
