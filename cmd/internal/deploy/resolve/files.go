package resolve

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"

	"golang.org/x/text/encoding/unicode"
)

// readText reads a file as UTF-8. Like pip and uv, it accepts UTF-16 with a byte order mark, which
// is what 'pip freeze > requirements.txt' writes in Windows PowerShell.
func readText(file string) ([]byte, error) {
	text, err := os.ReadFile(file)
	if bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff")) {
		return unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder().Bytes(text)
	}
	return text, err
}

// readOptional is readText for a file that may be missing, or whose errors another tool reports.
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
