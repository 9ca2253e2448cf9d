package scheduler

import (
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// schemaRaiseDelay is how long, in milliseconds, every node must have supported a schema number
// before the leader raises the committed number even though nothing uses the new formats. Until
// then the mesh can be downgraded.
const schemaRaiseDelay = 24 * 60 * 60 * 1000

// Formats for new values of fields that older versions already have. New fields, requests and
// tables are listed in state.Introduced.
var (
	aliveAlertFormat        = state.Format{Schema: 2, Release: "0.1.0", Feature: "an alert on alive"}
	nodeRecoveryAlertFormat = state.Format{Schema: 2, Release: "0.1.0", Feature: "reporting node recovery"}
	nodeIDFormat            = state.Format{Schema: 2, Release: "0.1.0", Feature: "a schedule that targets a node ID"}
)

// holdsFormat is used early by a value whose references a scan would miss.
var holdsFormat = state.Format{Schema: state.HoldsSchema, Release: "0.4.0", Feature: "a report of what a value holds"}

// alertFormats holds the formats of the alert kinds that are newer than alerts.
var alertFormats = map[string]state.Format{
	AlertAlive:        aliveAlertFormat,
	AlertSkipped:      {Schema: 4, Release: "0.3.0", Feature: "an alert on skipped"},
	AlertQuota:        {Schema: 4, Release: "0.3.0", Feature: "an alert on quota"},
	AlertDiskForecast: {Schema: 4, Release: "0.3.0", Feature: "an alert on disk-forecast"},
	AlertTaskFailed:   {Schema: 5, Release: "0.4.0", Feature: "an alert on task-failed"},
	AlertPool:         {Schema: 5, Release: "0.4.0", Feature: "an alert on pool"},
}

// RaiseSchema raises the committed schema number to the one that every node has supported for long
// enough. The leader issues it when SchemaDue returns a number. It is idempotent.
type RaiseSchema struct{}

func (r *RaiseSchema) decide(d *decision) (Response, error) {
	if to := SchemaDue(&d.View, d.now); to > 0 {
		d.putSchema(to)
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
		case m.Supports(v.Schema()+1) && m.SchemaAt+schemaRaiseDelay <= now:
			if to == 0 || m.Schema < to {
				to = m.Schema
			}
		default:
			return 0
		}
	}
	if to == 0 || len(outdatedNodes(v, to)) > 0 {
		return 0 // a worker is older
	}
	return to
}

// outdatedNodes returns the names of the nodes and workers that do not support a schema number. For
// an offline node, its last reported schema number is used, because it would encounter the new
// formats when it reconnects.
func outdatedNodes(v *state.View, schema int) (names []string) {
	for m := range v.Members() {
		if !m.Removed && !m.Supports(schema) {
			name := m.Name
			if m.Version != "" {
				name += " (" + state.ActualVersion(m.Version, m.Schema) + ")"
			}
			names = append(names, name)
		}
	}
	for s := range v.Sessions() {
		if strings.HasPrefix(s.Node, WorkerPrefix) && s.State != state.SessionLost && max(s.Schema, state.Baseline) < schema {
			names = append(names, "worker "+s.NodeName)
		}
	}
	return names
}

// allow raises the committed schema number on the first use of a format, or refuses that use as
// long as it would break older nodes.
func (d *decision) allow(f state.Format) error {
	if d.Schema() >= f.Schema {
		return nil
	}
	if outdated := outdatedNodes(&d.View, f.Schema); len(outdated) > 0 {
		return upgradeNeeded(f.Feature, f.Release, outdated)
	}
	d.putSchema(f.Schema)
	return nil
}

func (d *decision) putSchema(to int) {
	d.Put(&state.Setting{Name: state.SettingSchema, Value: int64(to), Release: d.formats.Release(to)})
}

func upgradeNeeded(feature, release string, outdated []string) *Error {
	err := refuse(CodeUpgradeNeeded, "%s requires version %s or newer on every node, but these run an older version: %s", feature, release, strings.Join(outdated, ", "))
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

// schemaSince returns the time from which a new member counts as supporting a schema number. It
// inherits the time of the nodes that already support it, so that a mesh that grows every day is
// not held back.
func (d *decision) schemaSince(schema int) int64 {
	since := d.now
	for m := range d.Members() {
		if !m.Removed && m.Supports(schema) {
			since = min(since, m.SchemaAt)
		}
	}
	return since
}

// formatOf returns the format with the highest schema number that a request uses.
func formatOf(formats *state.FormatIndex, r Request) state.Format {
	return formats.ForRequest(Name(r), unwrapRequest(r))
}

// Unknown is a placeholder for a request from a newer version. It is always refused. What describes
// the feature that the request uses.
type Unknown struct {
	What, Release string
	Schema        int
}

func (r *Unknown) decide(d *decision) (Response, error) {
	outdated := outdatedNodes(&d.View, r.Schema)
	if len(outdated) == 0 {
		outdated = []string{"the leader"} // the leader was just downgraded
	}
	return Response{}, r.Refuse(outdated...)
}

// Refuse returns an error reporting that the request requires an upgrade of the named nodes.
func (r *Unknown) Refuse(outdated ...string) *Error {
	return upgradeNeeded(r.What, r.Release, outdated)
}
