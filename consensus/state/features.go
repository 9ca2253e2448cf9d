package state

import (
	"fmt"
	"strings"
)

// The version gates are the features for which code must check the versions of the nodes itself,
// because it has a fallback, or because no field shows their use, as with a frame or a new value. Other
// files use the methods below instead of comparing schema numbers. Declare a gate here:
//
//	var FeatureMuting = Supported.Gate("0.8.0", "muting a workflow's alerts")

// Gate returns the version gate of a feature that exists since a release. It is always open if that release
// has no number in f.Schemas.
func (f *Formats) Gate(release, feature string) Format {
	return Format{Schema: f.Schemas[release], Release: release, Feature: feature}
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
