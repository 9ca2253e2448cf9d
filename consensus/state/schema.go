package state

import "fmt"

// Baseline is the schema number of the previous release, BaselineRelease. That is the oldest version
// that can share a mesh with this one, so its formats are always allowed.
const (
	Baseline        = 7
	BaselineRelease = "0.6.0"
)

// Introduced lists the formats that the previous release does not support. The leader writes such a
// format only if the committed schema number allows it, and raises that number once every node
// supports it (scheduler/core/schema.go). Each release raises Baseline and empties the table.
var Introduced = Formats{
	// A table: {Schema: 8, Release: "0.7.0", Feature: "alerts", Table: TableAlerts},
	// A request: {Schema: 8, Release: "0.7.0", Feature: "muting a workflow's alerts", Request: "mute_alerts"},
	// A field of a row, which has Table, or of a request:
	// {Schema: 8, Release: "0.7.0", Feature: "the priority of a run", Request: "submit_run", Field: "Priority"},
	{Schema: 8, Release: "0.7.0", Feature: "code with the new defaults", Request: "deploy", Field: "NeedsDefaults"},
	{Schema: 8, Release: "0.7.0", Feature: "stopping at the results of a bad version"},
	{Schema: 8, Release: "0.7.0", Feature: "checking the inputs of a cached result"},
	{Schema: 8, Release: "0.7.0", Feature: "a file in a schedule or a repair"},
	{Schema: 8, Release: "0.7.0", Feature: "converting a provided result"},
	{Schema: 8, Release: "0.7.0", Feature: "recognizing a reported effect"},
	{Schema: 8, Release: "0.7.0", Feature: "the type of an event", Request: "await_event", Field: "Schema"},
	{Schema: 8, Release: "0.7.0", Feature: "starting a Celery task without a commit"},
	{Schema: 8, Release: "0.7.0", Feature: "serving several workspaces", Request: "open_session", Field: "NodeSlots"},
	{Schema: 8, Release: "0.7.0", Feature: "serving several workspaces", Table: TableSessions, Field: "NodeSlots"},
	{Schema: 8, Release: "0.7.0", Feature: "removing a retention limit", Request: "put_setting", Field: "Remove"},
	{Schema: 8, Release: "0.7.0", Feature: "the --existing option", Request: "pause_trigger", Field: "Existing"},
	{Schema: 8, Release: "0.7.0", Feature: "declaring settings", Request: "deploy", Field: "Settings"},
	{Schema: 8, Release: "0.7.0", Feature: "declaring settings", Table: TableDeployments, Field: "Adoptions"},
	{Schema: 8, Release: "0.7.0", Feature: "declaring settings", Table: TableEnvVersions, Field: "Hidden"},
	{Schema: 8, Release: "0.7.0", Feature: "declaring settings", Table: TableAlerts, Field: "Deployment"},
	{Schema: 8, Release: "0.7.0", Feature: "declaring settings", Table: TableAlerts, Field: "Handler"},
	{Schema: 8, Release: "0.7.0", Feature: "declaring settings", Table: TableAlerts, Field: "ToSecret"},
	{Schema: 8, Release: "0.7.0", Feature: "an inline task", Request: "submit_step", Field: "Inline"},
	{Schema: 8, Release: "0.7.0", Feature: "an inline task", Request: "submit_step", Field: "FollowsObservation"},
	{Schema: 8, Release: "0.7.0", Feature: "an inline task", Request: "record_inline"},
	{Schema: 8, Release: "0.7.0", Feature: "an inline task", Table: TableExecutions, Field: "InlineIn"},
	{Schema: 8, Release: "0.7.0", Feature: "an inline task", Table: TableExecutions, Field: "InlineAttempt"},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Table: TablePeriods},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Table: TableSeries},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Table: TableReplacements},
	{Schema: 8, Release: "0.7.0", Feature: "a backfill of periods", Request: "adopt_periods"},
	{
		Schema:  8,
		Release: "0.7.0",
		Feature: "a backfill of periods",
		Request: "put_schedule",
		Field:   "Plan.Each.Periods",
	},
	{Schema: 8, Release: "0.7.0", Feature: "resolving an unknown outcome", Request: "resolve_outcome"},
	{
		Schema: 8, Release: "0.7.0", Feature: "resolving an unknown outcome",
		Table: TableExecutions, Field: "Facts.HadEffect",
	},
	{
		Schema: 8, Release: "0.7.0", Feature: "resolving an unknown outcome",
		Table: TableExecutions, Field: "Facts.NoEffect",
	},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Request: "forget_periods"},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Table: TableRuns, Field: "Period"},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Table: TableTriggers, Field: "OpenRound"},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Table: TableTriggers, Field: "DiscardUntil"},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Table: TableTriggerEvents, Field: "Upstream"},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Request: "adopt_successes"},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Table: TableSchedules, Field: "ReadsTime"},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Table: TableSchedules, Field: "Gaps"},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Request: "read_time"},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Request: "dismiss_missing"},
	{Schema: 8, Release: "0.7.0", Feature: "periods", Table: TableSchedules, Field: "SucceededFor"},
	{
		Schema: 8, Release: "0.7.0", Feature: "a deadline at a time of day",
		Table: TableWorkflows, Field: "Alerting.DeadlineAt",
	},
	{
		Schema: 8, Release: "0.7.0", Feature: "a deadline at a time of day",
		Request: "register_manifests", Field: "Modules.Workflows.Watch.DeadlineAt",
	},
	{
		Schema: 8, Release: "0.7.0", Feature: "a deadline at a time of day",
		Request: "deploy", Field: "Modules.Workflows.Watch.DeadlineAt",
	},
	{
		Schema: 8, Release: "0.7.0", Feature: "a deadline at a time of day",
		Request: "redefine_code", Field: "Modules.Workflows.Watch.DeadlineAt",
	},
}

// Format is something that nodes write to the log or send to each other, and that the previous
// release does not support.
type Format struct {
	// Schema is the number that allows the format, and Release the first released version that
	// supports it.
	Schema  int
	Release string
	// Feature describes the format's purpose, as the subject of a user-facing sentence.
	Feature string
	// Table or Request (by its name in the scheduler's table) identifies the new format. If Field
	// names a field of its Go type, or a nested field (Plan.Labels, also through slices), only rows
	// and requests that set the field need the schema number.
	Table   Table
	Request string
	Field   string
}

// Formats is a table like Introduced. Tests build others to simulate future versions.
type Formats []Format

// MaxSchema returns the highest schema number that a program with these formats supports.
func (f Formats) MaxSchema() int { return f.Latest().Schema }

// Latest returns a format with the highest schema number.
func (f Formats) Latest() Format {
	latest := Format{Schema: Baseline}
	for _, format := range f {
		if format.Schema > latest.Schema {
			latest = format
		}
	}
	return latest
}

// Release returns the first released version that supports a schema number, or "" if that number is
// neither the baseline nor in the table.
func (f Formats) Release(schema int) string {
	if schema == Baseline {
		return BaselineRelease
	}
	for _, format := range f {
		if format.Schema == schema {
			return format.Release
		}
	}
	return ""
}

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
func (f Formats) checkSchema(row Row) error {
	s, ok := row.(*Setting)
	if !ok || s.Name != SettingSchema || int(s.Value) <= f.MaxSchema() {
		return nil
	}
	return &TooOldError{Reason: fmt.Sprintf("the mesh uses schema %d, but this version supports schema %d", s.Value, f.MaxSchema()), Release: s.Release}
}
