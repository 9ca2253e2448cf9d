package resolve

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"

	"github.com/coflux-mesh/coflux/node/text/decode"
)

// readText reads a file as text. It keeps the byte order mark of UTF-8, which is part of Source.Lock.
func readText(file string) ([]byte, error) {
	raw, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	text, err := decode.Text(raw)
	if err != nil || bytes.HasPrefix(raw, []byte("\ufeff")) {
		return raw, err
	}
	return []byte(text), nil
}

// readOptional is readText for a file that may be missing, or whose errors another tool reports. It
// returns the bytes of a file that is not text, such as Python source that declares its encoding.
func readOptional(file string) []byte {
	text, _ := readText(file)
	return text
}

// writeTemp writes a file into a new directory under parent, and returns its path.
func writeTemp(parent, name, text string) (string, error) {
	dir, err := os.MkdirTemp(parent, "input-*")
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, name)
	return file, os.WriteFile(file, []byte(text), 0o600)
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// realPath resolves symlinks, so that ".." means what it does to a tool that runs in dir.
func realPath(dir string) string {
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		return resolved
	}
	return dir
}

// relPath returns the path of file relative to dir if it has one, with slashes.
func relPath(dir, file string) string {
	if name, err := filepath.Rel(dir, file); err == nil {
		file = name
	}
	return filepath.ToSlash(file)
}

// isInside reports whether file is dir or is below it.
func isInside(dir, file string) bool { return filepath.IsLocal(relPath(dir, file)) }

func hashOf(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}
