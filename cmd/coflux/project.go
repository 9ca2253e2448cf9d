package main

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/code/environment"
)

// project is what 'coflux deploy' sends.
type project struct {
	dir, name string
	modules   []string
	misnamed  []bundle.Misnamed
	bundle    *bundle.Bundle
	packages  *environment.Source // nil: it needs none
	single    bool                // a file, and not a project
}

// projectSettings are what pyproject.toml says of a project.
type projectSettings struct {
	Project struct{ Name string }
	Tool    struct {
		Coflux struct {
			Name             string
			Modules, Include words
			Packages         *bool // false: the nodes have them
		}
	}
}

// words are a list of texts, or one text alone.
type words []string

func (w *words) UnmarshalTOML(value any) error {
	all, isList := value.([]any)
	if !isList {
		all = []any{value}
	}
	for _, each := range all {
		text, isText := each.(string)
		if !isText {
			return fmt.Errorf("%v is no text: write [\"a\", \"b\"]", each)
		}
		*w = append(*w, text)
	}
	return nil
}

// deploymentName is what the mesh accepts.
var deploymentName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

var notInDeployments = regexp.MustCompile(`[^A-Za-z0-9._-]+`)

func readProjectSettings(dir string) (s projectSettings, err error) {
	file := filepath.Join(dir, "pyproject.toml")
	meta, err := toml.DecodeFile(file, &s)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return s, fmt.Errorf("read %s: %w", file, err)
	}
	for _, key := range meta.Undecoded() {
		if len(key) == 3 && key[0] == "tool" && key[1] == "coflux" {
			return s, fmt.Errorf("%s has the unknown setting %s in [tool.coflux]: name, modules, include and packages are known", file, key[2])
		}
	}
	return s, nil
}

// stampProject changes whenever a file of the project does.
func stampProject(dir string) (string, error) {
	s, err := readProjectSettings(dir)
	if err != nil {
		return "", err
	}
	return bundle.Stamp(dir, bundle.Options{Include: s.Tool.Coflux.Include})
}

// readProject packs the project in a directory. An empty name is replaced by that of the project, or of the directory.
func readProject(dir, name string, maxSize int64) (*project, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	s, err := readProjectSettings(dir)
	if err != nil {
		return nil, err
	}
	p := &project{dir: dir, name: name, modules: s.Tool.Coflux.Modules}
	for _, other := range []string{s.Tool.Coflux.Name, s.Project.Name, notInDeployments.ReplaceAllString(filepath.Base(dir), "-")} {
		if p.name == "" {
			p.name = other
		}
	}
	if !deploymentName.MatchString(p.name) {
		return nil, clierr.WithHint(fmt.Errorf("%q cannot name a deployment: it takes letters, digits, dots, _ and -, at most 63, and begins with a letter or a digit", p.name),
			"give another name with --name, or in pyproject.toml: [tool.coflux] name = \"shop\"")
	}
	if p.bundle, err = bundle.Pack(dir, bundle.Options{Include: s.Tool.Coflux.Include, MaxSize: maxSize}); err != nil {
		var large *bundle.TooLargeError
		if errors.As(err, &large) {
			err = clierr.WithHint(err, "leave files out with .gitignore, or allow more with --max-size")
		}
		return nil, err
	}
	if p.packages, err = environment.Find(dir); err != nil {
		var unread *environment.UnreadError
		if errors.As(err, &unread) {
			err = clierr.WithHint(err, "run '"+unread.Command+"' in the project. If the nodes have the packages already, say so in pyproject.toml: [tool.coflux] packages = false")
		}
		return nil, err
	}
	if len(p.modules) > 0 {
		return p, nil
	}
	if p.modules, p.misnamed, err = bundle.Modules(dir, p.bundle.Files); err != nil {
		return nil, err
	}
	if len(p.modules) == 0 && len(p.misnamed) > 0 {
		first := p.misnamed[0]
		return nil, clierr.WithHint(fmt.Errorf("no module can be deployed: %s imports coflux, but its name cannot be the name of a Python module", first.File), "rename it "+first.Better)
	}
	if len(p.modules) == 0 {
		return nil, clierr.WithHint(fmt.Errorf("no module in %s imports coflux, so there is nothing to run", dir), strings.TrimSpace(`
name the directory of your project: coflux deploy DIR. Or name the modules in its pyproject.toml: [tool.coflux] modules = ["shop.flows"]`))
	}
	return p, nil
}
