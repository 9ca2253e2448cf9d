package state

import "iter"

// Setting is one replicated, mesh-wide setting.
type Setting struct {
	rowCommon
	Name  string `codec:"n"`
	Value int64  `codec:"v"`
	// Release is the first released version that supports the Value of SettingSchema.
	Release string `codec:"r,omitempty"`
}

func (*Setting) table() Table  { return TableSettings }
func (s *Setting) key() string { return s.Name }

// Names of settings. The values are integers.
const (
	// SettingSchema is the committed schema number (schema.go). Only the leader raises it.
	SettingSchema = "schema"
	// SettingEnvRevision is the number of the latest change of environment variables (env.go).
	SettingEnvRevision = "env_revision"
	// SettingVoters is the desired number of voting nodes.
	SettingVoters = "voters"
	// SettingShortLease and SettingLease are how long an execution may be out of contact, in
	// milliseconds. The short lease applies if a lost execution would be followed by another
	// attempt, and the regular lease otherwise.
	SettingShortLease = "short_lease_ms"
	SettingLease      = "lease_ms"
	// SettingArchiveAfter is how long finished work stays in the tables before it is packed, in
	// milliseconds of log time.
	SettingArchiveAfter = "pack_after_ms"
	// SettingKeepAge, SettingKeepRuns and SettingKeepBytes limit the retention of each workspace's
	// packed runs: by milliseconds since they ended, by count, and by the size of their packs in
	// bytes. They may be scoped.
	SettingKeepAge   = "keep_ms"
	SettingKeepRuns  = "keep_runs"
	SettingKeepBytes = "keep_bytes"
	// SettingKeepDisk limits the bytes that all finished runs of the mesh keep. SettingKeepValues is
	// how many milliseconds they keep their large values, and may be scoped. 0 means no limit.
	SettingKeepDisk   = "keep_disk"
	SettingKeepValues = "keep_values_ms"
	// SettingOnceLifetime is how long once= keys are kept, in milliseconds. It may be scoped to a
	// workspace.
	SettingOnceLifetime = "once_lifetime_ms"
	// SettingPaused is 1 while nothing is started anywhere in the mesh, from when it is recovered
	// or restored until an operator resumes it.
	SettingPaused = "paused"
)

// ScopedName returns the name of a setting scoped to one workspace, or to one of its workflows
// (module/target).
func ScopedName(name, workspace, workflow string) string {
	if workflow != "" {
		workspace += " " + workflow
	}
	return name + " " + workspace
}

// ScopedSetting returns the effective value of a setting for a workflow, or for the workspace
// itself if workflow is "". It uses the workflow's value, else the workspace's, else the mesh's,
// else fallback.
func (v *View) ScopedSetting(name, workspace, workflow string, fallback int64) int64 {
	workspaceValue := v.Setting(ScopedName(name, workspace, ""), v.Setting(name, fallback))
	if workflow == "" {
		return workspaceValue
	}
	return v.Setting(ScopedName(name, workspace, workflow), workspaceValue)
}

// Paused reports whether the whole mesh is paused.
func (v *View) Paused() bool { return v.Setting(SettingPaused, 0) != 0 }

// SettingsWithPrefix walks the settings whose names begin with prefix.
func (v *View) SettingsWithPrefix(prefix string) iter.Seq[*Setting] {
	return walk[*Setting](v, TableSettings, "id", prefix, "")
}

// Setting returns the value of a setting, or fallback if it has never been set.
func (v *View) Setting(name string, fallback int64) int64 {
	if s := getRow[*Setting](v, TableSettings, "id", name); s != nil {
		return s.Value
	}
	return fallback
}
