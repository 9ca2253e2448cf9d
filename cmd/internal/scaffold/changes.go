package scaffold

import (
	"os"
	"path/filepath"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

// ProjectChanges describes what changes for a whole project if the pyproject.toml of dir gets a new
// content, which has the edition.
func ProjectChanges(dir, pyproject string) ([]string, error) {
	before, err := project.Read(dir)
	if err != nil {
		return nil, err
	}
	scratch, err := os.MkdirTemp("", "coflux-init-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(scratch)
	if err := create(filepath.Join(scratch, project.FileName), pyproject); err != nil {
		return nil, err
	}
	after, err := project.Read(scratch)
	if err != nil {
		return nil, err
	}
	var changes []string
	if after.ReleaseWaiting != before.ReleaseWaiting {
		changes = append(changes, "release-waiting = true: a durable workflow releases its process in long waits")
	}
	if after.ImportCalls != before.ImportCalls {
		changes = append(changes, `import-calls = "error": calling a task during an import is an error`)
	}
	if after.QueuedRuns != before.QueuedRuns {
		changes = append(changes, `queued-runs = "latest": a deploy moves queued runs to the new code`)
	}
	return append(changes,
		"Prompt(reuse_answer=False): identical questions no longer share an answer",
		"RetryAfter uses no retry",
		"'coflux dev' and pytest replay each durable run, and fail it if it differs",
	), nil
}
