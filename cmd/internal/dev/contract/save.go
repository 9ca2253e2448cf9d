package contract

import (
	"os"
	"path/filepath"
)

// Save writes the recordings of the previous release, by part, to the repository at root.
func Save(root string, recordings map[string]Transcript) error {
	commit, err := PreviousRelease(os.DirFS(root))
	if err != nil {
		return err
	}
	dir := filepath.Join(root, Dir, commit)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, part := range Parts {
		if err := os.WriteFile(filepath.Join(dir, part+".txt"), []byte(recordings[part].String()), 0o644); err != nil {
			return err
		}
	}
	return nil
}
