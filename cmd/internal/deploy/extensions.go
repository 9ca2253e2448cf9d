package deploy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"debug/elf"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy/resolve"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// This file adds a project's own extension modules, and what its build hooks generate, to its bundle.
// They are put next to their sources, as an editable install does, so that the project's Python files
// remain the user's code on the nodes.

// builtFiles is what the build of a project adds to its bundle.
type builtFiles struct {
	files   map[string]string // the contents, by path in the bundle
	inputs  string            // see bundle.Built
	targets []string
}

func (b *builtFiles) describe() *bundle.Built {
	names := slices.Sorted(maps.Keys(b.files))
	sum := sha256.New()
	for _, name := range names {
		if !isMetadata(name) {
			fmt.Fprintf(sum, "%q\n", name)
			writeCode(sum, b.files[name])
		}
	}
	return &bundle.Built{Files: names, Targets: b.targets, Inputs: b.inputs, Code: hex.EncodeToString(sum.Sum(nil))}
}

func isMetadata(name string) bool { return strings.HasSuffix(path.Dir(name), ".dist-info") }

// writeCode writes a file without its debug information and build ID, which differ between builds.
func writeCode(w io.Writer, content string) {
	file, err := elf.NewFile(strings.NewReader(content))
	if err != nil || len(file.Sections) == 0 {
		_, _ = io.WriteString(w, content) // a hash does not fail
		return
	}
	for _, section := range file.Sections {
		if section.Flags&elf.SHF_ALLOC != 0 && section.Type != elf.SHT_NOTE && section.Type != elf.SHT_NOBITS {
			_, _ = io.Copy(w, section.Open())
		}
	}
}

// excludesItself reports whether the project's own name is among the excluded packages.
func (p *Project) excludesItself(excluded []string) bool {
	return slices.ContainsFunc(excluded, func(name string) bool {
		return project.Normalize(name) == project.Normalize(p.packageName())
	})
}

func (p *Project) packageName() string {
	name, _ := p.declared.Identity(p.metadata)
	return cmp.Or(name, p.Name)
}

// usedTargets returns the targets of a Spec without those of machines that have left since it was resolved.
func usedTargets(spec environment.Spec, pythons []environment.Target) (used []environment.Target) {
	for _, target := range spec.Targets {
		only := spec
		only.Targets = []environment.Target{target}
		if slices.ContainsFunc(pythons, only.HasPackagesFor) {
			used = append(used, target)
		}
	}
	return used
}

func (p *Project) isBuilt() bool { return !p.singleFile && p.declared.IsBuilt }

// compileForNodes packs the project again with what its build adds, if it needs one. That comes from
// the current version if the inputs are unchanged. Without targets, the nodes use their own Python.
func (p *Project) compileForNodes(
	ctx context.Context, c *client.Client, workspaceID, workspace string, current client.Deployment,
	targets []environment.Target, progress func(string),
) error {
	if !p.isBuilt() {
		return nil
	}
	if len(targets) == 0 {
		machines, err := listMachines(ctx, c, workspaceID, workspace)
		if err != nil {
			return err
		}
		for _, m := range machines {
			targets = append(targets, m.Pythons[0])
		}
		targets = environment.MinimalTargets(targets)
	}
	build := resolve.OwnBuild{Dir: p.Dir, Name: p.packageName(), Files: p.buildSources(), Targets: targets}
	build.OnlyGenerates = !p.compiles
	_, build.Version = p.declared.Identity(p.metadata)
	built := &builtFiles{}
	for _, target := range targets {
		built.targets = append(built.targets, target.String())
	}
	var err error
	if built.inputs, err = p.hashInputs(build.Files, build.Version, built.targets); err != nil {
		return err
	}
	if p.built != nil && p.built.inputs == built.inputs {
		return nil
	}
	if built.files, err = deployedBuild(ctx, c, current, built.inputs); err != nil {
		return err
	}
	if built.files == nil {
		progress("compiling " + build.Name)
		installed, err := build.Run(ctx)
		if ctx.Err() != nil {
			return clierr.Failed(errors.New("the deploy was interrupted. Nothing was changed"))
		}
		if err != nil {
			const hint = "the build gets only the deployed files: if it needs one that Git ignores, add that to include " +
				"in [tool.coflux]. If the tasks work without the built files, add there: exclude-packages = [%q]"
			return clierr.WithHint(err, fmt.Sprintf(hint, build.Name))
		}
		built.files = p.placeBuilt(installed, build.Files)
	}
	p.built = built
	p.Bundle.Files = slices.DeleteFunc(p.Bundle.Files, func(name string) bool {
		_, isSource := slices.BinarySearch(build.Files, name)
		return !isSource && !isMetadata(name)
	})
	return p.pack(p.layout)
}

// extensionSuffix matches the end of the name of an extension module.
var extensionSuffix = regexp.MustCompile(`\.(?:(?:cpython-|abi3|cp3)[\w-]*\.(?:so|pyd))$`)

// buildSources returns the sorted files of the bundle, without the output of earlier builds.
func (p *Project) buildSources() []string {
	// A directory of 'coflux fix' has the generated files of its version.
	text, _ := os.ReadFile(filepath.Join(p.Dir, bundle.LayoutFile))
	fetched := cmp.Or(bundle.ParseLayout(text).Built, &bundle.Built{})
	return slices.DeleteFunc(slices.Sorted(slices.Values(p.Bundle.Files)), func(name string) bool {
		isGenerated := name == bundle.LayoutFile || isMetadata(name)
		isLeftover := extensionSuffix.MatchString(name) && !isIncluded(name, p.include)
		return isGenerated || isLeftover || resolve.IsBuildOutput(name) || slices.Contains(fetched.Files, name)
	})
}

// hashInputs returns a hash of everything that may affect the build. A module that imports coflux does
// not, because the build cannot import it, and its compiled form is not deployed.
func (p *Project) hashInputs(sources []string, version string, targets []string) (string, error) {
	sum := sha256.New()
	fmt.Fprintln(sum, version, targets, p.layout.Path, p.layout.Packages)
	for _, name := range sources {
		file := filepath.Join(p.Dir, name)
		content, err := os.ReadFile(file)
		if err != nil {
			link, linkErr := os.Readlink(file)
			if linkErr != nil {
				return "", err
			}
			content = []byte(link)
		}
		if !isWorkflowModule(name, content) {
			fmt.Fprintf(sum, "%q %x\n", name, sha256.Sum256(content))
		}
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

func isWorkflowModule(name string, content []byte) bool {
	return bundle.MayBeServed(name) && bundle.ImportsCoflux(content)
}

// deployedBuild returns the built files of the current version, or nil if they have other inputs.
func deployedBuild(
	ctx context.Context,
	c *client.Client,
	current client.Deployment,
	inputs string,
) (map[string]string, error) {
	key := FindVersion(current, current.Version).Bundle
	if key == "" {
		return nil, nil
	}
	deployed, err := deployedFiles(ctx, c, key)
	if client.IsCode(err, client.CodeNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("failed to get the compiled modules of the current version: %w", err)
	}
	built := bundle.ParseLayout([]byte(deployed[bundle.LayoutFile])).Built
	if built == nil || built.Inputs != inputs {
		return nil, nil
	}
	files := map[string]string{}
	for _, name := range built.Files {
		files[name] = deployed[name]
	}
	return files, nil
}

// placeBuilt returns those of the files that a wheel installs which are not deployed as sources, by
// their path in the bundle.
func (p *Project) placeBuilt(installed map[string][]byte, sources []string) map[string]string {
	files := map[string]string{}
	imports := p.layout
	if !p.compiles { // the modules may be served under their long names
		imports, _ = p.declared.Sources(sources, nil)
	}
	for name, content := range installed {
		file := p.placeOf(imports, name)
		_, isSource := slices.BinarySearch(sources, file)
		module := extensionSuffix.ReplaceAllString(file, ".py")
		source, _ := os.ReadFile(filepath.Join(p.Dir, module)) // most compiled modules have none
		switch {
		case isMetadata(name) && p.declared.OwnMetadata(p.metadata) != "":
		case isSource && !bundle.IsMachineCode(string(content)):
		case isWorkflowModule(name, content), isWorkflowModule(module, source): // workflows need their source
		default:
			files[file] = string(content)
		}
	}
	return files
}

// placeOf returns where the bundle has a file that a wheel installs: in the directory of its closest
// package that the project has, or else at the top.
func (p *Project) placeOf(imports bundle.Layout, name string) string {
	for pkg := path.Dir(name); pkg != "."; pkg = path.Dir(pkg) {
		location := imports.Locate(p.Dir, strings.ReplaceAll(pkg, "/", "."))
		if dir := strings.TrimSuffix(location, "__init__.py"); location != "" && !strings.HasSuffix(dir, ".py") {
			return path.Join(dir, strings.TrimPrefix(name, pkg+"/"))
		}
	}
	module, _, _ := strings.Cut(name, ".")
	if location := imports.Locate(p.Dir, module); path.Base(location) == module+".py" {
		return path.Join(path.Dir(location), name)
	}
	return name
}
