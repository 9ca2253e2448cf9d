// Package scaffold writes the files of 'coflux init'. It never removes anything from a file.
package scaffold

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

//go:embed templates
var templates embed.FS

// SampleCall is the sample's workflow with arguments, as the command line takes them.
const SampleCall = "workflows/place_order A-17 500"

const (
	sampleModule = "workflows"
	agentsFile   = "AGENTS.md"
)

var sampleFiles = []string{sampleModule + ".py", "test_" + sampleModule + ".py"}

// AddSample creates a workflow and its test, unless one of their names is taken. It returns the
// names of the new files.
func AddSample(dir string) (created []string, err error) {
	for _, parent := range []string{dir, filepath.Join(dir, "src")} {
		for _, name := range append([]string{sampleModule}, sampleFiles...) {
			if _, err := os.Lstat(filepath.Join(parent, name)); err == nil {
				return nil, nil
			}
		}
	}
	return addTemplates(dir, sampleFiles...)
}

// AddInstructions creates AGENTS.md if it is missing. It returns the names of the new files.
func AddInstructions(dir string) (created []string, err error) { return addTemplates(dir, agentsFile) }

func addTemplates(dir string, names ...string) (created []string, err error) {
	for _, name := range names {
		content, err := templates.ReadFile("templates/" + name + ".in")
		if err == nil {
			err = create(filepath.Join(dir, name), string(content))
		}
		if err == nil {
			created = append(created, name)
		} else if !errors.Is(err, fs.ErrExist) {
			return created, err
		}
	}
	return created, nil
}

// create writes a file that must not exist.
func create(path, content string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = file.WriteString(content)
	if err = errors.Join(err, file.Close()); err != nil {
		_ = os.Remove(path) // a second attempt would keep the incomplete file
	}
	return err
}

var projectNameWord = regexp.MustCompile(`[a-z0-9]+`)

// AddPyproject creates the pyproject.toml of an empty directory. Another one may declare its
// dependencies elsewhere. It returns the names of the new files.
func AddPyproject(dir string) (created []string, err error) {
	entries, err := os.ReadDir(dir)
	isVisible := func(e fs.DirEntry) bool { return !strings.HasPrefix(e.Name(), ".") }
	if err != nil || slices.ContainsFunc(entries, isVisible) {
		return nil, err
	}
	words := projectNameWord.FindAllString(strings.ToLower(filepath.Base(dir)), -1)
	name := cmp.Or(strings.Join(words, "-"), sampleModule)
	text := fmt.Sprintf("[project]\nname = %q\nversion = \"0.1.0\"\ndependencies = []\n", name)
	if err := create(filepath.Join(dir, project.FileName), text); err != nil {
		return nil, err
	}
	return []string{project.FileName}, nil
}
