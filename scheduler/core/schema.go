package core

import "github.com/coflux-mesh/coflux/consensus/state"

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
func RaiseSchemaNow() Request { return &RaiseSchema{now: true} }

func (r *RaiseSchema) Decide(d *Decision) (Response, error) {
	d.CommitBaseline()
	if r.now {
		return Response{}, d.Allow(d.formats.Latest())
	}
	if to := SchemaDue(&d.View, d.Now); to > 0 {
		d.putSchema(to, "every node has run a newer version for a day")
	}
	return Response{}, nil
}

// CommitBaseline commits the schema number of the previous release, which stops all older versions.
func (d *Decision) CommitBaseline() {
	if state.IsUnsupported(d.StoredSchema()) {
		d.putSchema(state.Baseline, "")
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

// Allow raises the committed schema number on the first use of a format, or refuses that use as
// long as it would break older nodes.
func (d *Decision) Allow(f state.Format) error {
	if f.Committed(&d.View) {
		return nil
	}
	if err := f.Require(&d.View); err != nil {
		return UpgradeNeeded(err)
	}
	d.putSchema(f.Schema, f.Feature+" needs newer data formats")
	return nil
}

func (d *Decision) putSchema(to int, cause string) {
	if downgrade := d.Downgrade(); downgrade.Possible && downgrade.Schema < to {
		d.downgradeEnd = &DowngradeEnd{Release: downgrade.Release, Cause: cause}
	}
	d.Put(&state.Setting{Name: state.SettingSchema, Value: int64(to), Release: d.formats.Release(to)})
}

// UpgradeNeeded returns the refusal for a state.UpgradeNeededError.
func UpgradeNeeded(cause error) *Error {
	err := Refuse(CodeUpgradeNeeded, "%v", cause)
	err.Hint = "upgrade them; a node that is permanently offline must be removed from the mesh"
	return err
}

// SchemaSince returns the time from which a new member counts as supporting a schema number. It
// inherits the time of the nodes that already support it, so that a mesh that grows every day is
// not held back.
func (d *Decision) SchemaSince(schema int) int64 {
	since := d.Now
	for m := range d.Members() {
		if !m.Removed && m.Supports(schema) {
			since = min(since, m.SchemaAt)
		}
	}
	return since
}

// CheckVersion refuses an agent that is older than the previous release, or that lacks formats
// which the mesh may write.
func (r *OpenSession) CheckVersion(v *state.View) error {
	switch {
	case max(r.Schema, 1) >= v.StoredSchema():
		return nil
	case state.IsUnsupported(r.Schema):
		return r.RefuseUnsupported()
	}
	return Refuse(CodeUpgradeNeeded,
		"%s runs a version that is too old for this mesh: install version %s or newer there",
		r.NodeName, v.SchemaRelease())
}

// RefuseUnsupported returns the refusal for an agent that is older than the previous release.
func (r *OpenSession) RefuseUnsupported() *Error {
	cause := &state.UnsupportedVersionError{Who: r.NodeName, Version: state.DescribeOlderRelease(r.Schema)}
	return Refuse(CodeUpgradeNeeded, "%v", cause)
}

// Unknown is a placeholder for a request from a newer version. It is always refused. What describes
// the feature that the request uses.
type Unknown struct {
	What, Release string
	Schema        int
}

func (r *Unknown) Decide(d *Decision) (Response, error) {
	outdated := d.OutdatedNodes(r.Schema)
	if len(outdated) == 0 {
		outdated = []string{"the leader"} // the leader was just downgraded
	}
	return Response{}, r.Refuse(outdated...)
}

// Refuse returns an error reporting that the request requires an upgrade of the named nodes.
func (r *Unknown) Refuse(outdated ...string) *Error {
	return UpgradeNeeded(&state.UpgradeNeededError{Feature: r.What, Release: r.Release, Outdated: outdated})
}
