package contract

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// Save writes the recordings of a commit, by part, to the repository at root. It then leaves each
// line only with the newest commit that has it.
func Save(root, commit string, recordings map[string]Transcript) error {
	repository := os.DirFS(root)
	commits, err := Baseline(repository)
	if err != nil {
		return err
	}
	for _, part := range Parts {
		stored := map[line]bool{}
		for _, c := range slices.Backward(commits) {
			recorded, err := readRecording(repository, c, part)
			if c == commit {
				recorded = recordings[part]
			} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			err = writeRecording(filepath.Join(root, Dir, c, part+".txt"), newLines(recorded, stored))
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// line is one property of an entry, or the entry's name if key and value are empty.
type line struct{ entry, key, value string }

// newLines returns the entries and properties that are not in stored, and adds them to it.
func newLines(recorded Transcript, stored map[line]bool) (rest Transcript) {
	for _, e := range recorded {
		properties := maps.Clone(e.Properties)
		maps.DeleteFunc(properties, func(key, value string) bool { return stored[line{e.Name, key, value}] })
		if len(properties) > 0 || !stored[line{entry: e.Name}] {
			rest = append(rest, Entry{e.Name, properties})
		}
		stored[line{entry: e.Name}] = true
		for key, value := range properties {
			stored[line{e.Name, key, value}] = true
		}
	}
	return rest
}

// writeRecording writes a transcript to a file, or removes the file if the transcript is empty.
func writeRecording(file string, t Transcript) error {
	if len(t) == 0 {
		return os.RemoveAll(file)
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(t.String()), 0o644)
}
