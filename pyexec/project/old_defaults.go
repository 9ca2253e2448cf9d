package project

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
)

// Up to version 0.6.0, only a project with the setting edition had today's defaults. The others still
// apply to what is stored: versions that were deployed then, and runs that began then.

// Revision is the "annotations" field of the LayoutFile in new bundles. Bundles with a lower one have the
// old defaults.
const Revision = 2

// EditionKey is the key of that setting. A deploy refuses it, so it matters only to what is stored.
const EditionKey = "edition"

// HasEdition reports whether the project sets edition, so that version 0.6.0 gave it today's defaults.
func (s Settings) HasEdition() bool { return slices.Contains(s.given, EditionKey) }

// WithOldDefaults returns the settings as version 0.6.0 resolved them.
func (s Settings) WithOldDefaults() Settings {
	if s.HasEdition() {
		return s
	}
	s.AllowImportCalls = s.AllowImportCalls || !slices.Contains(s.given, "import-calls")
	s.KeepQueuedRuns = s.KeepQueuedRuns || !slices.Contains(s.given, "queued-runs")
	s.KeepWaitingProcess = s.KeepWaitingProcess || !slices.Contains(s.given, "release-waiting")
	return s
}

// IsOldBundle reports whether the bundle that is unpacked in dir was made before Revision.
func IsOldBundle(dir string) bool {
	var layout struct{ Annotations int }
	data, err := os.ReadFile(filepath.Join(dir, LayoutFile))
	return err != nil || json.Unmarshal(data, &layout) != nil || layout.Annotations < Revision
}
