package resolve

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// request is the input of 'uv pip compile', to which every Source is translated.
type request struct {
	text                string            // in the format of requirements.txt
	args                []string          // further files, and options
	settings            []string          // the options that select uv's settings and interpreter
	preferred           string            // the packages of a pylock.toml, with the versions to keep if they fit
	mayBeBuilt          map[string]string // the installed versions to keep even if they have no wheel
	registryOptions     string            // the lines of a requirements file that name registries
	isLocalFreeThreaded bool              // whether uv would find such an interpreter first
	indexes             []namedIndex
	hashes              hashCheck
	target              environment.Target
	workDir             string         // for generated inputs, and the wheels built for the deployment
	projectWheel        string         // omitted, because the project's code is sent anyway
	builder             *sourceBuilder // nil if only wheels may be selected
}

// addList passes lines as the file of an option, unless there are none.
func (r *request) addList(option string, lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	file, err := writeTemp(r.workDir, strings.TrimPrefix(option, "--")+".txt", strings.Join(lines, "\n"))
	r.args = append(r.args, option, file)
	return err
}

var pypiURL = regexp.MustCompile(`^https?://pypi\.(?:python\.)?org/simple/?$`)

var variableReference = regexp.MustCompile(`\$\w+|\$\{\w+\}`)

// expandVariables is like os.ExpandEnv, but keeps $NAME if it is not set: it may be part of a password.
func expandVariables(text string) string {
	return variableReference.ReplaceAllStringFunc(text, func(reference string) string {
		if value, isSet := os.LookupEnv(strings.Trim(reference, "${}")); isSet || reference[1] == '{' {
			return value
		}
		return reference
	})
}

// searchAllIndexes lets any registry supply a package, instead of only the first that has its name.
func (r *request) searchAllIndexes() {
	if !slices.Contains(r.args, "--index-strategy") {
		r.args = append(r.args, "--index-strategy", "unsafe-best-match")
	}
}

// addIndex adds a registry. PyPI is left to uv's settings, which may name a mirror.
func (r *request) addIndex(index namedIndex) {
	index = namedIndex{invalidEnvChars.ReplaceAllString(index.Name, "-"), expandVariables(index.URL)}
	if index.URL != "" && !pypiURL.MatchString(index.URL) && !slices.ContainsFunc(r.indexes, func(i namedIndex) bool {
		return i == index || i.Name != "" && i.Name == index.Name
	}) {
		r.indexes = append(r.indexes, index)
	}
}

// addLockedIndexes adds the registries of a lock file that pins every package. Any registry may
// then supply a package, because the hashes are verified.
func (r *request) addLockedIndexes(l *lockFile) {
	for _, index := range l.indexes {
		r.addIndex(index)
	}
	if len(r.indexes) > 0 && (len(r.hashes.keys) > 0 || l.name == uvLock) {
		r.searchAllIndexes()
	}
}

// request returns the packages to choose wheels for on a target.
func (s *Source) request(
	ctx context.Context,
	t uvTool,
	builder *sourceBuilder,
	target environment.Target,
) (r request, err error) {
	r = request{target: target, workDir: builder.dir, builder: builder}
	if s.lock != nil {
		r.hashes = lockHashes(s.From, s.lock)
	}
	switch {
	case s.format == formatRequirements:
		err = s.addRequirements(ctx, t, &r)
	case s.format == formatPipenv:
		err = s.addLockedPackages(ctx, t, &r)
	case s.hasCompleteStandardLock(): // it need not name the registries
		r.addPoetrySources(s.projects[0])
		r.addPDMSources(s.projects[0])
		err = s.addLockedPackages(ctx, t, &r)
	case s.lock != nil && s.lock.name == uvLock && s.lock.state != lockOutdated:
		err = s.addUVLock(ctx, t, &r)
	default:
		if err = s.addDeclarations(ctx, t, &r); err == nil && s.lock != nil {
			err = s.addPins(&r)
		}
	}
	if s.format == formatRequirements || s.format == formatPipenv { // these files have no extras
		_, lines := s.projects[0].deployedExtras(s.Metadata)
		r.text = strings.Join(append([]string{r.text}, lines...), "\n")
	}
	if err == nil {
		err = r.addList("--excludes", s.excluded)
	}
	return r, err
}

// prefer adds versions to keep if they fit, for the packages that the lock file lacks. It may be nil.
func (r *request) prefer(versions map[string]string, lock *lockFile) {
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		isLocked := lock != nil && len(lock.versions(name)) > 0
		if !isLocked && packageName.MatchString(name) && standardVersion.MatchString(versions[name]) {
			r.preferred += fmt.Sprintf("[[packages]]\nname = %q\nversion = %q\n", name, versions[name])
		}
	}
}

var (
	standardVersion = regexp.MustCompile(`^\d+(\.\d+)*((a|b|rc)\d+)?(\.post\d+)?(\.dev\d+)?(\+[a-z\d]+(\.[a-z\d]+)*)?$`)
	registryOption  = regexp.MustCompile(`(?m)^(-i|--index-url|--extra-index-url|--no-index)\b.*\n`)
)

func (s *Source) addRequirements(ctx context.Context, t uvTool, r *request) error {
	text, err := readText(s.file)
	text = []byte(decode.Value(string(text)))
	r.registryOptions = string(bytes.Join(registryOption.FindAll(text, -1), nil))
	if r.hashes = requirementsHashes(s.From, text); len(localDirs(s.dir, text)) == 0 {
		r.args = append(r.args, s.From)
		return err
	}
	text, err = r.withWheels(ctx, t, rebaseIncludes(text, path.Dir(s.From)))
	r.text = string(text)
	return err
}

// exportedPath matches a path in the output of 'uv export'. It is relative to the workspace's root.
var exportedPath = regexp.MustCompile(`(?m)^(?:-e )?\.\S*`)

func (s *Source) addUVLock(ctx context.Context, t uvTool, r *request) error {
	args := []string{"export", "--frozen", "--no-dev", "--no-emit-project", "--no-emit-package", ownPackage, "--no-header", "--no-annotate", "--no-python-downloads"}
	for _, name := range s.excluded {
		args = append(args, "--prune", name)
	}
	var text []byte
	for _, p := range s.projects {
		out, err := uvTool{dir: p.Dir}.run(ctx, "", slices.Concat(args, p.extraOptions())...)
		if err != nil {
			return err
		}
		if text = append(text, out...); p.Project.Name == "" { // this export has all members
			break
		}
	}
	text = exportedPath.ReplaceAllFunc(text, func(line []byte) []byte {
		return []byte("./" + relPath(s.dir, absPath(s.lock.dir, strings.TrimPrefix(string(line), "-e "))))
	})
	return s.addComplete(ctx, t, r, text)
}

// hasCompleteStandardLock reports whether the packages are those of a pylock.toml.
func (s *Source) hasCompleteStandardLock() bool {
	return s.lock != nil && isStandardLock(s.lock.name) && s.lock.state != lockOutdated
}

func (s *Source) addLockedPackages(ctx context.Context, t uvTool, r *request) error {
	var text []byte
	for _, p := range s.lock.packages {
		line := p.name + cmp.Or(p.specifier, "=="+p.version)
		switch {
		case p.name == ownPackage || p.path == s.dir:
			continue
		case p.path != "":
			line = "./" + relPath(s.dir, p.path)
		case p.url != "":
			line = p.name + " @ " + p.url
		case len(p.ownFiles) > 0:
			line = p.name + " @ " + p.fileFor(r.target)
		case p.git.URL != "":
			line = p.name + " @ " + p.git.requirement()
		case p.specifier == "*":
			line = p.name
		case p.specifier+p.version == "":
			return fmt.Errorf("%s does not come from a registry, a path, a URL or Git: build a wheel for it", p.name)
		}
		text = fmt.Appendln(text, withMarker(line, p.marker))
	}
	return s.addComplete(ctx, t, r, text)
}

// addComplete adds a list that has every package of a lock file, so that nothing is resolved.
func (s *Source) addComplete(ctx context.Context, t uvTool, r *request, text []byte) error {
	r.hashes.complete = true
	r.addLockedIndexes(s.lock)
	text, err := r.withWheels(ctx, t, text)
	r.text, r.args = string(text)+r.text, append(r.args, "--no-deps")
	return err
}

func withMarker(requirement, marker string) string {
	return strings.TrimSuffix(requirement+" ; "+marker, " ; ")
}

// addPins applies a lock file to the declarations. Its versions are mandatory if it is current,
// and preferred otherwise.
func (s *Source) addPins(r *request) error {
	var constraints, commits []string
	declared := slices.Concat(strings.Split(r.text, "\n"), s.projects[0].Project.Dependencies)
	for _, p := range s.lock.packages {
		switch {
		case p.git.URL != "" && s.lock.state == lockCurrent:
			name := p.name
			if i := slices.IndexFunc(declared, func(line string) bool { return project.RequirementName(line) == p.name }); i >= 0 {
				name = requirementStart.FindString(declared[i]) // an override replaces the extras too
			}
			commits = append(commits, withMarker(name+" @ "+p.git.requirement(), p.marker))
		case p.git.URL != "":
			r.preferred += fmt.Sprintf("[[packages]]\nname = %q\n[packages.vcs]\ntype = \"git\"\nurl = %q\ncommit-id = %q\n", p.name, p.git.repository(), p.git.Commit)
			if p.git.Reference != "" && p.git.Reference != "HEAD" {
				r.preferred += fmt.Sprintf("requested-revision = %q\n", p.git.Reference)
			}
		case p.path == "" && p.version != "":
			r.preferred += fmt.Sprintf("[[packages]]\nname = %q\nversion = %q\n", p.name, p.version)
			if strings.HasPrefix(p.index, "http") { // needed if the project assigns the registry
				r.preferred += fmt.Sprintf("index = %q\n", p.index)
			}
			if len(s.lock.versions(p.name)) == 1 {
				constraints = append(constraints, p.name+"=="+p.version)
			} else if p.marker != "" { // older lock files do not say where each version applies
				constraints = append(constraints, withMarker(p.name+"=="+p.version, p.marker))
			}
		}
	}
	if err := r.addList("--overrides", commits); err != nil {
		return err
	}
	if s.lock.state == lockCurrent {
		r.addLockedIndexes(s.lock)
		return r.addList("--constraints", constraints)
	}
	// A private package must not be looked up on PyPI just because the variable that named its
	// registry is not set here.
	settings := readOptional(filepath.Join(s.lock.dir, "uv.toml"))
	for _, p := range s.workspace.all() {
		settings = append(settings, readOptional(p.File())...)
	}
	for _, index := range s.lock.indexes {
		if s.lock.name == uvLock && !bytes.Contains(settings, []byte(strings.TrimSuffix(index.URL, "/"))) {
			r.addIndex(index)
		}
	}
	return nil
}
