package state

import (
	"fmt"
	"strings"
)

// The version gates: the features for which code must check the versions of the nodes itself,
// because it has a fallback, or because Introduced cannot detect their use. Other files use the
// methods below instead of comparing schema numbers.
var (
	// Formats in Introduced that are also checked before their use.
	FeatureHistory     = introducedFeature("recording what a durable run observes")
	FeatureCleanup     = introducedFeature("cleanup=")
	FeatureKeptLimits  = introducedFeature("keeping a limit between attempts")
	FeatureRetention   = introducedFeature("deleting runs and values")
	FeatureHolds       = introducedFeature("a report of what a value holds")
	FeatureForgetting  = introducedFeature("forgetting deleted runs")
	FeatureQueuedMoves = introducedFeature("moving queued runs")
	FeatureRelease     = introducedFeature("release-waiting")
	FeatureCallerKeys  = introducedFeature("a key that ends with its caller")
	FeatureOldVersions = introducedFeature("keeping this many versions of a deployment")
	FeatureOnceHolds   = introducedFeature("holding calls with once=")
	FeatureCodeMoves   = introducedFeature("moving the steps of started runs")

	FeatureOnceGenerations = introducedFeature("a new generation of a once= key")

	// Usage.SlowImport, which is omitted as long as an older node may read it.
	FeatureSlowImports = newFeature(7, "reporting slow imports")

	// New values of fields that older versions already have.
	FeatureAliveAlert        = newFeature(2, "an alert on alive")
	FeatureNodeRecoveryAlert = newFeature(2, "reporting node recovery")
	FeatureNodeIDTags        = newFeature(2, "a schedule that targets a node ID")
	FeatureWorkingDays       = newFeature(2, "a schedule that counts working days")
	FeatureDeskRoles         = newFeature(2, "a desk role")
	FeatureSkippedAlert      = newFeature(4, "an alert on skipped")
	FeatureQuotaAlert        = newFeature(4, "an alert on quota")
	FeatureDiskForecastAlert = newFeature(4, "an alert on disk-forecast")
	FeatureTaskFailedAlert   = newFeature(5, "an alert on task-failed")
	FeaturePoolAlert         = newFeature(5, "an alert on pool")
	FeatureRetryingAlert     = newFeature(7, "an alert on retrying")
	FeatureOnceLifetime      = newFeature(6, "changing the lifetime of once= keys")

	// Frames and behavior that older nodes and workers lack.
	FeatureCronParser     = newFeature(2, "the current cron syntax")
	FeatureProbes         = newFeature(3, "probing the directories of a file trigger")
	FeatureRunChecks      = newFeature(4, "checking a run")
	FeatureDeadlines      = newFeature(4, "recording the deadlines of a step")
	FeatureItemProgress   = newFeature(4, "skipping the recorded items of a batch")
	FeatureLayouts        = newFeature(4, "computing the keys of values with layouts")
	FeatureStrictRule     = newFeature(5, "comparing an attempt with more than the calls of other code")
	FeatureRequestReports = newFeature(5, "reporting which results an execution has requested")
	FeatureSharedClaims   = newFeature(5, "sharing the claims of uploads with the other holders")
	FeatureNamedUploads   = newFeature(6, "releasing the uploads of a worker")
	FeatureSecretTypes    = newFeature(6, "converting SecretStr parameters")
	FeaturePrefetch       = newFeature(6, "withholding prefetched executions")
	FeatureRenewedCalls   = newFeature(7, "releasing a failed call after a new result with memo=False")
	FeatureNamedArguments = newFeature(7, "passing stored arguments by name")
	FeatureUndoGeneration = newFeature(7, "--generation")
	FeatureSignatures     = newFeature(6, "restoring archived steps that have the names of their arguments")
)

// introducedFeature returns the version gate of a feature in Introduced.
func introducedFeature(feature string) Format {
	for _, f := range Introduced {
		if f.Feature == feature {
			return newFeature(f.Schema, feature)
		}
	}
	panic("Introduced has no row for " + feature)
}

func newFeature(schema int, feature string) Format {
	release := Introduced.Release(schema)
	if release == "" { // no node would ever report the number
		panic("Introduced has no row with the schema number of " + feature)
	}
	return Format{Schema: schema, Release: release, Feature: feature}
}

// SupportedBy reports whether a node or agent that reports a schema number supports f. The oldest
// versions report 0.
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
				name += " (" + ActualVersion(m.Version, m.Schema) + ")"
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
