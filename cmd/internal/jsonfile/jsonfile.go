// Package jsonfile atomically writes JSON files that only their owner can read.
package jsonfile

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
)

// Write replaces a file by a document, which only its owner can read.
func Write(file string, document any) error {
	text, err := json.MarshalIndent(document, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(file, append(text, '\n'), atomicfile.Options{Prefix: "." + filepath.Base(file) + "-"})
}
