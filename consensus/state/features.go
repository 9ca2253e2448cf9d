package state

import (
	"fmt"
	"strings"
)

// The version gates are the features for which code must check the versions of the nodes itself,
// because it has a fallback, or because Introduced cannot detect their use. Other files use the
// methods below instead of comparing schema numbers. Declare a gate here, from a row of Introduced:
//
//	var FeatureMuting = Introduced.Gate("muting a workflow's alerts")
//
// The row of a gate for a frame or a new value has neither Table nor Request.

// FeatureSafeDefaults gives code without an edition the defaults of version 0.7.0.
var FeatureSafeDefaults = Introduced.Gate("code with the new defaults")

// FeatureBadVersions makes replays stop at the results of a version that was rolled back. An urgent rollback
// must not wait for an upgrade, so it is never required.
var FeatureBadVersions = Introduced.Gate("stopping at the results of a bad version")

// FeatureCacheChecks lets a process check the inputs of a cached result. Without it, the call runs again.
var FeatureCacheChecks = Introduced.Gate("checking the inputs of a cached result")

// FeatureUnmarkedStart lets a Celery task with acks_late start before its mark is committed. An older leader
// would take it for a waiting task, and cancel it when it is revoked.
var FeatureUnmarkedStart = Introduced.Gate("starting a Celery task without a commit")

// FeatureExistingItems makes the existing items of new_rows and new_mail wait for a choice.
var FeatureExistingItems = Introduced.Gate("the --existing option")

// FeaturePeriods records the periods of workflows, and the missing times of schedules. That happens without a
// user's request, so it never rules out a downgrade: in an upgraded mesh, it waits for the schema number.
var FeaturePeriods = Introduced.Gate("periods")

// FeatureSecondaryWorkspaces lets a node have a session for each of several workspaces. An older leader would
// take each for a restart of the node, and end the others.
var FeatureSecondaryWorkspaces = Introduced.Gate("serving several workspaces")

// FeatureProjectSettings is required before a deploy is forwarded, because an older node would ignore its settings.
var FeatureProjectSettings = Introduced.Gate("declaring settings")

// FeatureInline lets a task run in its caller's process. Without it, the task is an ordinary one.
var FeatureInline = Introduced.Gate("an inline task")

// FeatureFileArguments is required for a file in a schedule or a repair. An older leader would not keep the file.
var FeatureFileArguments = Introduced.Gate("a file in a schedule or a repair")

// FeatureTypedResults sets Value.ResultOf. An older node would replay a caller with the unconverted value.
var FeatureTypedResults = Introduced.Gate("converting a provided result")

// FeatureEventTypes records the type that a wait expects, for forms. Like FeaturePeriods, it waits for the
// schema number.
var FeatureEventTypes = Introduced.Gate("the type of an event")

// FeatureReportedEffects stops a rerun that may repeat a call whose result was provided or has arrived late.
var FeatureReportedEffects = Introduced.Gate("recognizing a reported effect")

// Gate returns the version gate of a feature in the table.
func (f Formats) Gate(feature string) Format {
	for _, format := range f {
		if format.Feature == feature {
			return Format{Schema: format.Schema, Release: format.Release, Feature: feature}
		}
	}
	panic("Introduced has no row for " + feature)
}

// SupportedBy reports whether a node or agent that reports a schema number supports f.
func (f Format) SupportedBy(schema int) bool { return max(schema, Baseline) >= f.Schema }

// SupportedByAll reports whether every node and worker supports f.
func (f Format) SupportedByAll(v *View) bool { return len(v.OutdatedNodes(f.Schema)) == 0 }

// Committed reports whether the committed schema number allows f, so that the mesh can no longer be
// downgraded to a version without it.
func (f Format) Committed(v *View) bool { return v.Schema() >= f.Schema }

// Available reports whether the mesh can use f: it is committed, or could be committed now.
func (f Format) Available(v *View) bool { return f.Committed(v) || f.SupportedByAll(v) }

// Require returns an UpgradeNeededError unless f is available.
func (f Format) Require(v *View) error {
	if f.Available(v) {
		return nil
	}
	return &UpgradeNeededError{Feature: f.Feature, Release: f.Release, Outdated: v.OutdatedNodes(f.Schema)}
}

// UpgradeNeededError names the nodes and workers that are too old for a feature.
type UpgradeNeededError struct {
	Feature, Release string
	Outdated         []string
}

func (e *UpgradeNeededError) Error() string {
	return fmt.Sprintf("%s requires version %s or newer on every node, but these run an older version: %s", e.Feature, e.Release, strings.Join(e.Outdated, ", "))
}

// OutdatedNodes returns the names of the nodes and workers that do not support a schema number. For
// an offline node, its last reported schema number is used, because it would encounter the new
// formats when it reconnects.
func (v *View) OutdatedNodes(schema int) (names []string) {
	for m := range v.Members() {
		if !m.Removed && !m.Supports(schema) {
			name := m.Name
			if m.Version != "" {
				name += " (" + m.Version + ")"
			}
			names = append(names, name)
		}
	}
	for s := range v.Sessions() {
		if strings.HasPrefix(s.Node, WorkerPrefix) && s.State != SessionLost && max(s.Schema, Baseline) < schema {
			names = append(names, "worker "+s.NodeName)
		}
	}
	return names
}
