package core

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Nodes started with --repo load modules from local files, which may differ between nodes during a
// rolling update (../RULES.md 9).

// preferredFiles returns the digest of the preferred files for a new attempt: the files of the
// previous attempt, or else the files from which the caller's node runs the target. It returns ""
// if they are unknown or the code was deployed.
func (d *Decision) preferredFiles(e *state.Execution, s *state.Step) string {
	if e.Code != "" {
		return ""
	}
	for earlier := range EarlierAttempts(&d.View, e) {
		return earlier.Files
	}
	id, hasCaller := state.ParseExecutionID(cmp.Or(s.Parent, d.Run(s.Run).Parent))
	parent := d.Execution(id)
	if !hasCaller || parent == nil || parent.Files == "" {
		return ""
	}
	session := d.Session(parent.Session)
	if session == nil {
		return ""
	}
	files := session.FilesDigest(e.Class())
	if files == session.FilesDigest(parent.Class()) {
		return parent.Files // the node may have newer files than the parent's process
	}
	return files
}

// RecordFiles records the files from which s runs e, and whether the run started with different
// files.
func RecordFiles(e *state.Execution, s *state.Session) {
	if files := s.FilesDigest(e.Class()); files != "" {
		e.Files, e.FilesDiffer = files, e.Files != "" && e.Files != files
	}
}

// UseCurrentCode assigns the current code and environment variables to an execution that starts new
// work. Sent code does not change, but it gets the current packages of its deployment.
func (d *Decision) UseCurrentCode(e *state.Execution) {
	e.Code, e.EnvRevision = CurrentCode(&d.View, e), d.EnvRevision(e.Workspace)
	if !state.IsSent(e.Code) {
		e.Files = ""
	}
}

func CurrentCode(v *state.View, e *state.Execution) string {
	if state.IsSent(e.Code) {
		return withCurrentPackages(v, e.Workspace, e.Code)
	}
	return v.CodeForModule(e.Workspace, e.Module)
}
