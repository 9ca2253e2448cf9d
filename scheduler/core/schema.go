package core

import "github.com/coflux-mesh/coflux/consensus/state"

// Allow raises the committed schema number on the first use of a format, or refuses that use as
// long as it would break older nodes.
func (d *Decision) Allow(f state.Format) error {
	if f.Committed(&d.View) {
		return nil
	}
	if err := f.Require(&d.View); err != nil {
		return UpgradeNeeded(err)
	}
	d.PutSchema(f.Schema, f.Feature+" needs newer data formats")
	return nil
}

func (d *Decision) PutSchema(to int, cause string) {
	if downgrade := d.Downgrade(); downgrade.Possible && downgrade.Schema < to {
		d.downgradeEnd = &DowngradeEnd{Release: downgrade.Release, Cause: cause}
	}
	d.Put(&state.Setting{Name: state.SettingSchema, Value: int64(to), Release: d.Formats.Release(to)})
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
