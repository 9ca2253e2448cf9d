package scaffold

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// EditionLine is the setting that selects the edition.
const EditionLine = `edition = "` + project.Edition + `"`

const tableHeader = "[tool.coflux]"

// AddEdition adds the edition to the pyproject.toml of dir, which it creates if necessary. The rest
// of the file stays the same, byte for byte.
func AddEdition(dir string) error {
	path := filepath.Join(dir, project.FileName)
	if !HasPyproject(dir) {
		return create(path, newPyproject(dir))
	}
	text, err := withEdition(path)
	if err != nil {
		return err
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	file, err := atomicfile.Create(path, atomicfile.Options{Perm: info.Mode().Perm(), IgnoreUmask: true})
	if err != nil {
		return err
	}
	defer file.Discard()
	if _, err := file.Write([]byte(text)); err != nil {
		return err
	}
	return file.Commit()
}

// Pyproject returns the content that AddEdition would leave in the pyproject.toml of dir.
func Pyproject(dir string) (string, error) {
	text, err := withEdition(filepath.Join(dir, project.FileName))
	if errors.Is(err, fs.ErrNotExist) {
		return newPyproject(dir), nil
	}
	return text, err
}

func withEdition(path string) (string, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	text, ok := insertEdition(string(content))
	if !ok {
		return "", fmt.Errorf("cannot add a line to %s, because it has no plain %s table in UTF-8: add %s to its coflux settings yourself", path, tableHeader, EditionLine)
	}
	return text, nil
}

var headerLine = regexp.MustCompile(`(?m)^\x{feff}?[ \t]*\[[ \t]*["']?tool["']?[ \t]*\.[ \t]*["']?coflux["']?[ \t]*\].*\n?`)

// insertEdition inserts the edition below the header of the table, or appends the table.
func insertEdition(text string) (result string, ok bool) {
	newline := "\n"
	if strings.Contains(text, "\r\n") {
		newline = "\r\n"
	}
	endLine := func(s string) string {
		if s == "" || strings.HasSuffix(s, "\n") {
			return s
		}
		return s + newline
	}
	for _, match := range headerLine.FindAllStringIndex(text, -1) { // it may also match inside a string
		if result = endLine(text[:match[1]]) + EditionLine + newline + text[match[1]:]; defines(result, "tool", "coflux", "edition") {
			return result, true
		}
	}
	if defines(text, "tool", "coflux") { // with dotted keys or inline, which a header would redefine
		return "", false
	}
	if result = endLine(text); result != "" && !strings.HasSuffix(result, newline+newline) {
		result += newline
	}
	result += tableHeader + newline + EditionLine + newline
	return result, defines(result, "tool", "coflux", "edition")
}

// defines reports whether text is valid TOML and has a key.
func defines(text string, key ...string) bool {
	meta, err := toml.Decode(text, new(map[string]any))
	return err == nil && meta.IsDefined(key...)
}
