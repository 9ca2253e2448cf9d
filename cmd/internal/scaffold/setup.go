package scaffold

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

var settingsHeader = regexp.MustCompile(`(?m)^\x{FEFF}?[ \t]*\[[ \t]*tool\.coflux[ \t]*\][^\n]*\n`)

// AddSetup adds the setup function to the pyproject.toml in dir, which must have none, and reports
// whether it has created the file. It only inserts lines, and fails if they would change anything else.
func AddSetup(dir, setup string) (isNew bool, err error) {
	file := filepath.Join(dir, project.FileName)
	line := fmt.Sprintf("setup = %q", setup)
	content, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return true, create(file, "[tool.coflux]\n"+line+"\n")
	}
	if err != nil {
		return false, err
	}
	before := string(content)
	newline := "\n"
	if strings.Contains(before, "\r\n") {
		newline = "\r\n"
	}
	if !strings.HasSuffix(before, "\n") {
		before += newline
	}
	after := before + newline + "[tool.coflux]" + newline + line + newline
	if header := settingsHeader.FindStringIndex(before); header != nil {
		after = before[:header[1]] + line + newline + before[header[1]:]
	}
	if !addsOnlySetup(before, after, setup) {
		return false, fmt.Errorf("cannot add a line to %s, because of its encoding or the form of its tables", file)
	}
	return false, replace(file, after)
}

func addsOnlySetup(before, after, setup string) bool {
	var want, got map[string]any
	if toml.Unmarshal([]byte(before), &want) != nil || toml.Unmarshal([]byte(after), &got) != nil {
		return false
	}
	table := want
	for _, key := range []string{"tool", "coflux"} {
		inner, exists := table[key].(map[string]any)
		if !exists {
			inner = map[string]any{}
			table[key] = inner
		} else if key == "coflux" && !settingsHeader.MatchString(before) && !strings.Contains(before, "[tool.coflux.") {
			return false // dotted keys or an inline table define it, so other parsers refuse a header
		}
		table = inner
	}
	table["setup"] = setup
	return reflect.DeepEqual(want, got)
}

// replace changes the content of a file atomically. It keeps the file's mode, and any symlink to it.
func replace(file, content string) error {
	file, err := filepath.EvalSymlinks(file)
	if err != nil {
		return err
	}
	info, err := os.Stat(file)
	if err != nil {
		return err
	}
	temp, err := os.CreateTemp(filepath.Dir(file), ".pyproject-*")
	if err != nil {
		return err
	}
	defer os.Remove(temp.Name())
	_, err = temp.WriteString(content)
	if err := errors.Join(err, temp.Close(), os.Chmod(temp.Name(), info.Mode().Perm())); err != nil {
		return err
	}
	return os.Rename(temp.Name(), file)
}
