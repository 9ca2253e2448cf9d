package core

import (
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// SchemaRaiseDelay is how long, in milliseconds, every node must have supported a schema number
// before the leader raises the committed number even though nothing uses the new formats. Until
// then the mesh can be downgraded.
const SchemaRaiseDelay = 24 * 60 * 60 * 1000

// RaiseSchema raises the committed schema number to the one that every node has supported for long
// enough. The leader issues it when SchemaDue returns a number. It is idempotent.
type RaiseSchema struct {
	now bool // not encoded, so only the leader itself can set it
}

// RaiseSchemaNow returns a request that has the effect of the first use of the newest format.
func RaiseSchemaNow() Request { return &RaiseSchema{now: true} }

func (r *RaiseSchema) Decide(d *Decision) (Response, error) {
	if r.now {
		return Response{}, d.Allow(d.formats.Latest())
	}
	if to := SchemaDue(&d.View, d.Now); to > 0 {
		d.putSchema(to, "every node has run a newer version for a day")
	}
	return Response{}, nil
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

// WithActualVersions corrects the versions of nodes in the refusal of an older leader, which names
// those that they report (state.ActualVersion).
func WithActualVersions(v *state.View, refusal *Error) *Error {
	corrected := *refusal
	for m := range v.Members() {
		label := func(version string) string { return " " + m.Name + " (" + version + ")" }
		corrected.Message = strings.ReplaceAll(corrected.Message, label(m.Version), label(state.ActualVersion(m.Version, m.Schema)))
	}
	return &corrected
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

// SetMemberSchema sets the schema number that a member supports, and the times of its upgrades.
func (d *Decision) SetMemberSchema(m *state.Member, schema int) {
	switch {
	case m.Schema == schema:
	case m.Schema > 4 && schema == 4: // a downgrade must not look like an upgrade to 4
		m.SchemaAt = max(m.Schema4At, m.JoinedAt)
	case m.Schema < 4 && schema > 4:
		m.SchemaAt, m.Schema4At = d.Now, d.Now
	default:
		m.SchemaAt, m.Schema4At = d.Now, m.UpgradedToSchema4At()
	}
	m.Schema = schema
}

// isTooOld reports whether an agent with a schema number lacks formats that the mesh may write.
func (d *Decision) isTooOld(schema int) bool { return max(schema, state.Baseline) < d.Schema() }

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
