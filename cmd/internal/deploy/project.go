package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy/layout"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy/resolve"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/code/settings"
	"github.com/coflux-mesh/coflux/node/text/suggest"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// isCurrent reports whether the project, with the given environment and settings, is the current version
// of a deployment, and no other deployment has taken over any of its modules.
func (p *Project) isCurrent(d client.Deployment, spec json.RawMessage, declared *client.ProjectSettings) bool {
	if !settings.Equal(FindVersion(d, d.Version).Settings, declared) {
		return false
	}
	i := slices.IndexFunc(d.Versions, func(v client.DeploymentVersion) bool { return v.Version == d.Version })
	return i >= 0 && !d.TakenOver && d.Versions[i].Bundle == p.Bundle.Key && sameJSON(d.Versions[i].Environment, spec) && slices.Equal(slices.Sorted(slices.Values(d.Versions[i].Modules)), slices.Sorted(slices.Values(p.Modules)))
}

// Project holds the code and packages that 'coflux deploy' sends.
type Project struct {
	Dir, Name    string
	Modules      []string
	Misnamed     []bundle.MisnamedFile
	Bundle       *bundle.Bundle
	packages     *resolve.Source // nil if the project needs no packages
	secrets      []string        // the secrets that all of its code gets
	listsModules bool            // pyproject.toml lists the Modules
	singleFile   bool            // a single file rather than a project

	// Edited lists the files that 'coflux fix' has changed in a copy of the current version. The
	// packages stay as they are unless they depend on one.
	Edited []string
	// resolved is the environment, once it is known.
	resolved        environment.Spec
	venv            resolve.Venv
	machineWarnings []string // about the machines that cannot run the project as it is
	// NeedsDjangoSetup is set for a Django project that has no setup.
	NeedsDjangoSetup bool
	// optional lists the Modules that are not expected to define targets, such as a view that uses
	// the client. They are skipped, with a warning, if they cannot be imported.
	optional []string

	settings                     project.Settings
	scopes                       project.Scopes
	declared                     *layout.Project // nil for a single file
	layout                       bundle.Layout
	metadata                     map[string]string // the generated .dist-info files
	usesNodePackages             bool              // packages = false
	include                      []string          // the patterns in [tool.coflux]
	compiles                     bool              // the project has extension modules to build
	built                        *builtFiles       // nil until they are built
	isNew                        bool              // the workspace has no version of it yet
	isPlanned                    bool              // nothing may be uploaded
	importFailed                 bool              // a node has refused it for that reason
	extrasRefused                bool              // the environment has an extra that the project has not decided on
	shortNames                   bool              // the modules cannot be imported under their long names
	readWarnings, layoutWarnings []string

	credentialFiles []string             // left out for their keys or passwords
	credentials     []bundle.Credentials // those of the bundle whose key is searchedBundle
	searchedBundle  string
}

// Settings holds a project's settings from pyproject.toml.
type Settings struct {
	Import  project.Settings `toml:"-"` // the settings that nodes read
	Scopes  project.Scopes   `toml:"-"`
	Project struct{ Name string }
	Tool    struct{ Coflux project.DeploySettings }
}

// include returns the patterns of the files to pack even if they are ignored.
func (s Settings) include() []string {
	if s.Import.Dir != "" || len(s.Scopes) > 0 { // the nodes read it, and so does 'coflux fix'
		return append(slices.Clone(s.Tool.Coflux.Include), project.FileName)
	}
	return s.Tool.Coflux.Include
}

// deploymentName matches the deployment names that the mesh accepts.
var deploymentName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

var invalidNameChars = regexp.MustCompile(`[^A-Za-z0-9._-]+`)

// settingAfterHeader matches a setting that was pasted from one of our messages.
var settingAfterHeader = regexp.MustCompile(`(?m)^\s*\[tool\.coflux\] +\w`)

// ReadSettings reads the pyproject.toml in dir. A missing file means empty settings.
func ReadSettings(dir string) (s Settings, err error) {
	if info, err := os.Stat(dir); err == nil && !info.IsDir() {
		return s, fmt.Errorf("%s is a file: deploy the directory that contains your Python modules, or run a single file with 'coflux run'. Copy the tasks and workflows of a notebook into a .py file first", dir)
	}
	declared, err := project.Load(dir)
	file := declared.File()
	var meta toml.MetaData
	if err == nil {
		meta, err = declared.Decode(&s)
	}
	if err != nil && declared.Contains(settingAfterHeader) {
		return s, fmt.Errorf("read %s: %w. Put each setting on a line of its own, below a single [tool.coflux]", file, err)
	} else if err != nil {
		return s, fmt.Errorf("read %s: %w", file, err)
	}
	known := slices.Concat(project.Keys, project.ScopeKeys, []string{project.WorkspacesKey})
	for _, key := range meta.Undecoded() {
		if len(key) >= 3 && key[0] == "tool" && key[1] == "coflux" && !slices.Contains(known, key[2]) {
			if key[2] == project.EditionKey {
				return s, fmt.Errorf(
					"%s has the setting edition in [tool.coflux], which no longer exists: remove the line",
					file,
				)
			}
			if closest := suggest.Closest(key[2], known); closest != "" {
				return s, fmt.Errorf(
					"%s has an unknown setting %s in [tool.coflux]: did you mean %s?",
					file,
					key[2],
					closest,
				)
			}
			const valid = "name, modules, include, packages, requirements, exclude-packages, extras, exclude-extras, " +
				"setup, secrets, import-calls, queued-runs, release-waiting, working-directory, " +
				"env, alerts, limits and workspaces"
			const format = "%s has an unknown setting %s in [tool.coflux]: valid settings are %s"
			return s, fmt.Errorf(format, file, key[2], valid)
		}
	}
	if s.Scopes, err = readScopes(declared); err != nil {
		return s, err
	}
	s.Import, err = project.Read(dir)
	return s, err
}

// Stamp returns a value that changes whenever a file of the project changes.
func Stamp(dir string) (string, error) {
	s, err := ReadSettings(dir)
	if err != nil {
		return "", err
	}
	return bundle.Fingerprint(dir, bundle.Options{Include: s.include()})
}

// ReadProject packs the project in a directory. An empty name defaults to the project's name, or
// else the directory's name.
func ReadProject(dir, name string, maxSize int64) (*Project, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	s, err := ReadSettings(dir)
	if err != nil {
		return nil, err
	}
	p := &Project{Dir: dir, Name: name, Modules: s.Tool.Coflux.Modules, listsModules: len(s.Tool.Coflux.Modules) > 0,
		secrets: s.Import.Secrets}
	p.scopes = s.Scopes
	for _, fallback := range []string{s.Tool.Coflux.Name, s.Project.Name, invalidNameChars.ReplaceAllString(filepath.Base(dir), "-")} {
		if p.Name == "" {
			p.Name = fallback
		}
	}
	if !deploymentName.MatchString(p.Name) {
		return nil, clierr.WithHint(fmt.Errorf("%q is not a valid deployment name: it must have at most 63 letters, digits, dots, _ and -, and start with a letter or a digit", p.Name),
			"set another name with --name, or in pyproject.toml: [tool.coflux] name = \"shop\"")
	}
	for _, module := range p.Modules {
		if slices.ContainsFunc(strings.Split(module, "."), func(part string) bool { return !moduleName.MatchString(part) }) {
			return nil, clierr.WithHint(fmt.Errorf("modules in pyproject.toml has %q, which is not a module name", module),
				"write it as in an import statement. Rename a file whose name has a hyphen or starts with a digit")
		}
	}
	p.settings, p.declared = s.Import, layout.Read(dir)
	p.usesNodePackages = s.Tool.Coflux.UsesNodePackages()
	mayBuild := !p.usesNodePackages && !p.excludesItself(s.Tool.Coflux.Exclude)
	p.declared.IsBuilt = mayBuild && (p.declared.Compiles(nil) || p.declared.HasBuildHook())
	p.metadata, p.readWarnings = p.declared.Metadata(context.Background(), nil) // it may write the version files
	if p.Bundle, err = bundle.Select(dir, bundle.Options{Include: slices.Concat(s.include(), p.declared.VersionFiles()), MaxSize: maxSize}); err != nil {
		var tooLarge *bundle.TooLargeError
		if errors.As(err, &tooLarge) {
			err = clierr.WithHint(err, "exclude files with .gitignore, or raise the limit with --max-size")
		}
		return nil, err
	}
	if p.packages, err = resolve.Find(dir); err != nil {
		var unsupported *resolve.UnsupportedFileError
		if errors.As(err, &unsupported) {
			err = clierr.WithHint(err, "run '"+unsupported.Command+"' in the project. If the nodes already have the packages, declare that in pyproject.toml: [tool.coflux] packages = false")
		}
		return nil, err
	}
	if p.packages != nil {
		p.packages.Metadata = p.declared.OwnMetadata(p.metadata)
	}
	mayBuild = mayBuild && !p.excludesItself(s.Tool.Coflux.Exclude) // the metadata may have provided its name
	p.compiles = mayBuild && p.declared.Compiles(p.Bundle.Files)
	p.include = s.Tool.Coflux.Include
	p.declared.IsBuilt = p.compiles || (mayBuild && p.declared.HasBuildHook())
	p.shortNames = p.compiles // compiled modules have the names that the build gives them
	p.declared.HasWheels = p.packages != nil && (p.packages.From == "uv.lock" || p.packages.From == project.FileName)
	p.NeedsDjangoSetup = NeedsDjangoSetup(dir)
	sources, _ := p.declared.Sources(p.Bundle.Files, p.Modules)
	if err := p.pack(sources); err != nil {
		return nil, err
	}
	if err := p.leaveOutCredentials(s.include()); err != nil {
		return nil, err
	}
	return p, nil
}
