// Package jsonfile atomically writes JSON files that only their owner can read.
package jsonfile

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/coflux-mesh/coflux/cmd/internal/output"
)

// Write atomically replaces file with document encoded as JSON. Only the owner can read the file.
func Write(file string, document any) error {
	data, err := json.MarshalIndent(document, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return output.WriteBytes(file, append(data, '\n'))
}
