package state

import "fmt"

// Baseline is the schema number of the previous release, BaselineRelease. That is the oldest version
// that can share a mesh with this one, so its formats are always allowed.
const (
	Baseline        = 8
	BaselineRelease = "0.7.0"
)

// SchemaNotCommittedError is the error that rolls back a decision that would write a format before
// the committed schema number allows it.
type SchemaNotCommittedError struct{ Format }

func (e *SchemaNotCommittedError) Error() string {
	return fmt.Sprintf("%s needs schema %d", e.Feature, e.Schema)
}

// Schema returns the highest schema number whose formats may be written.
func (v *View) Schema() int { return max(v.StoredSchema(), Baseline) }

// StoredSchema returns the committed schema number, or 1 if there is none. It can be below Baseline
// until this version has been the leader (scheduler/migrate).
func (v *View) StoredSchema() int { return int(v.Setting(SettingSchema, 1)) }

// SchemaRelease returns the first released version that supports the committed schema number.
func (v *View) SchemaRelease() string {
	if s := getRow[*Setting](v, TableSettings, "id", SettingSchema); s != nil {
		return s.Release
	}
	return ""
}

// TooOldError is the error that stops a node whose version cannot read what its mesh writes.
// Nothing was changed: once upgraded, the node resumes where it stopped.
type TooOldError struct {
	// Reason describes what this version cannot read. Release is the version that can, or "" if
	// unknown.
	Reason, Release string
}

func (t *TooOldError) Error() string {
	version := "the version that the other nodes run"
	if t.Release != "" {
		version = "version " + t.Release + " or newer"
	}
	return fmt.Sprintf("this program is too old for its mesh: %s. The node stopped without changing anything: install %s and restart it", t.Reason, version)
}

// checkSchema returns a TooOldError if row sets the mesh's schema number higher than these formats
// support.
func (f *Formats) checkSchema(row Row) error {
	s, ok := row.(*Setting)
	if !ok || s.Name != SettingSchema || int(s.Value) <= f.MaxSchema() {
		return nil
	}
	return &TooOldError{Reason: fmt.Sprintf("the mesh uses schema %d, but this version supports schema %d", s.Value, f.MaxSchema()), Release: s.Release}
}
