package logstore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
)

// A sealed file is a small one whose damage is noticed:
//
//	one line of JSON
//	crc32c of that line, eight hexadecimal digits

// WriteSealed replaces a sealed file. After a crash, either the old or the new content is there.
func WriteSealed(path string, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode %s: %w", path, err)
	}
	body = fmt.Appendf(append(body, '\n'), "%08x\n", crc32.Checksum(body, castagnoli))
	tmp, err := os.CreateTemp(filepath.Dir(path), unfinished)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	defer os.Remove(tmp.Name())
	_, err = tmp.Write(body)
	err = errors.Join(err, tmp.Sync(), tmp.Close())
	if err == nil {
		err = os.Rename(tmp.Name(), path)
	}
	if err == nil {
		err = SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// unfinished is the name pattern of temporary files that are still being written.
const unfinished = ".new-*"

// RemoveUnfinished removes the partially written files that killed processes have left in dir.
func RemoveUnfinished(dir string) {
	left, _ := filepath.Glob(filepath.Join(dir, unfinished)) // the pattern is valid
	for _, file := range left {
		os.Remove(file)
	}
}

// ReadSealed reads a sealed file into v. It returns fs.ErrNotExist if the file is missing, and a
// DamageError if it is damaged.
func ReadSealed(path string, v any) error {
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	body, sum, ok := bytes.Cut(raw, []byte{'\n'})
	if !ok || string(sum) != fmt.Sprintf("%08x\n", crc32.Checksum(body, castagnoli)) {
		return &DamageError{File: path, Reason: "its content does not fit its checksum"}
	}
	if err := json.Unmarshal(body, v); err != nil {
		return &DamageError{File: path, Reason: "its content is of another kind", Err: err}
	}
	return nil
}

// SyncDir makes changes to a directory's entries durable.
func SyncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
