package logstore

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
)

// A sealed file is a small file with a checksum that detects damage:
//
//	one line of JSON
//	crc32c of that line, eight hexadecimal digits

// WriteSealed atomically replaces a sealed file. After a crash, the file has either the old or the
// new content.
func WriteSealed(path string, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode %s: %w", path, err)
	}
	body = fmt.Appendf(append(body, '\n'), "%08x\n", crc32.Checksum(body, castagnoli))
	if err := atomicfile.Write(path, body, atomicfile.Options{Sync: atomicfile.SyncAll}); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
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
		return &DamageError{File: path, Reason: "its content does not match its checksum"}
	}
	if err := json.Unmarshal(body, v); err != nil {
		return &DamageError{File: path, Reason: "its content has an unexpected format", Err: err}
	}
	return nil
}
