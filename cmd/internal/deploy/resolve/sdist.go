package resolve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

// remedyHint returns the text that follows an error of the resolution.
func remedyHint(err error) string {
	const exclude = "If the tasks do not need %s, leave it out in pyproject.toml: [tool.coflux] exclude-packages = [%q]"
	if failed, ok := errors.AsType[buildError](err); ok {
		const prebuilt = "You can also run 'pip wheel --no-deps' for it on a machine like the nodes, " +
			"and list the wheel's path among the dependencies. "
		return prebuilt + fmt.Sprintf(exclude, "it", failed.name)
	}
	return fmt.Sprintf(exclude, "a package", "NAME") + `, or choose another file with requirements = "FILE"`
}

// buildError is the reason why no wheel was built for a package.
type buildError struct {
	name string
	error
}

// withoutWheel matches the name of a package that uv has rejected only because it has no wheel.
var withoutWheel = regexp.MustCompile("(?:Wheels\\s+are\\s+required|Building\\s+source\\s+distributions)\\s+for\\s+`([^`]+)`")

// failedBuild matches the name of a package whose requirements uv could not get from its build backend.
var failedBuild = regexp.MustCompile("Failed\\s+to\\s+(?:download\\s+and\\s+)?build\\s+`([\\w.-]+)")

// missingTags matches the error of setuptools-scm in a directory that is not in a Git repository.
var missingTags = regexp.MustCompile(`unable\s+to\s+detect\s+version`)

// maxSourcePackages limits the packages of one deployment that are built from source.
const maxSourcePackages = 50

// compileWithSources is like compile, but allows source distributions for the packages that cannot be
// resolved otherwise. So an older version with a wheel is preferred.
func (t uvTool) compileWithSources(ctx context.Context, kind environment.Target, r request, args []string) (pylock, string, error) {
	var fromSource []string
	for {
		lock, base, err := t.compile(ctx, r, args)
		if err == nil {
			return lock, base, nil
		}
		if t.version == "" && missingTags.MatchString(err.Error()) {
			t.version = unknownVersion
			continue
		}
		match := withoutWheel.FindStringSubmatch(err.Error())
		if failed := failedBuild.FindStringSubmatch(err.Error()); failed != nil && match == nil {
			return lock, "", buildError{failed[1], err}
		}
		if match == nil || r.builder == nil || slices.Contains(fromSource, match[1]) {
			return lock, "", err
		}
		if len(fromSource) == maxSourcePackages {
			return lock, "", fmt.Errorf("at most %d packages can be built from source, so choose versions that have wheels: %w", maxSourcePackages, err)
		}
		name := match[1]
		tools, toolsErr := r.builder.toolchain(ctx, kind)
		if toolsErr != nil {
			return lock, "", toolsErr
		}
		if tools.obstacle != "" { // uv may have to build the package to resolve it, which would be of no use
			if wheels := t.describeWheels(ctx, kind, r, name, rejectedRequirement(name, err.Error())); wheels != "" {
				return lock, "", buildError{
					name,
					fmt.Errorf("%s. It cannot be compiled, because %s", wheels, tools.obstacle),
				}
			}
		}
		fromSource, args = append(fromSource, match[1]), append(args, "--no-binary", match[1])
	}
}

// preferSources resolves again if source archives are closer to what the project uses than the wheels in
// a result: the lock file has only the archive, or the installed version has no wheel. Otherwise, or if
// that fails, it returns the result.
func (t uvTool) preferSources(
	ctx context.Context,
	r request,
	args []string,
	lock pylock,
	base string,
) (pylock, string) {
	if options := r.hashes.sourceOptions(lock.Packages); len(options) > 0 {
		if other, otherBase, err := t.compileWithSources(ctx, r.target, r, slices.Concat(args, options)); err == nil {
			return other, otherBase
		}
	}
	for _, p := range lock.Packages {
		installed := r.mayBeBuilt[p.Name]
		if installed == "" || installed == p.Version {
			continue
		}
		pinned := r
		pinned.text += "\n" + p.Name + "==" + installed
		other, otherBase, err := t.compileWithSources(ctx, r.target, pinned, args)
		isSource := func(q pylockPackage) bool { return q.Name == p.Name && len(q.Wheels) == 0 }
		if err == nil && slices.ContainsFunc(other.Packages, isSource) {
			r = pinned
			lock = other
			base = otherBase
		}
	}
	return lock, base
}

// sourceBuilder builds the wheels of packages that have none on the client's machine: once if they
// are pure Python, and otherwise once for each target.
type sourceBuilder struct {
	tool  uvTool
	dir   string
	creds *credentials

	mu         sync.Mutex
	toolchains map[string]toolchain // by target
	built      map[string]Wheel     // by the hash, path or commit of the source, and the target unless it is pure
	dirs       []string             // the local directories that only the resolution has revealed
}

func newSourceBuilder(t uvTool, dir string) *sourceBuilder {
	return &sourceBuilder{tool: t, dir: dir, toolchains: map[string]toolchain{}, built: map[string]Wheel{}}
}

func (b *sourceBuilder) toolchain(ctx context.Context, target environment.Target) (toolchain, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if tools, ok := b.toolchains[target.String()]; ok {
		return tools, nil
	}
	tools, err := newToolchain(ctx, b.tool, target, b.dir)
	if err == nil {
		b.toolchains[target.String()] = tools
	}
	return tools, err
}

// buildFunc builds a wheel in an empty directory, and returns its path.
type buildFunc func(t uvTool, dir string) (string, error)

// build returns the wheel of a package for a target. key identifies its source.
func (b *sourceBuilder) build(
	ctx context.Context,
	target environment.Target,
	key, name string,
	run buildFunc,
) (Wheel, error) {
	tools, err := b.toolchain(ctx, target)
	if err != nil {
		return Wheel{}, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, key := range []string{key, key + target.String()} {
		if w, ok := b.built[key]; ok {
			return w, nil
		}
	}
	dir, err := os.MkdirTemp(b.dir, "sdist-*")
	if err != nil {
		return Wheel{}, err
	}
	w, err := tools.build(name, func(t uvTool) (string, error) { return run(t, dir) })
	if err != nil {
		return Wheel{}, buildError{name, err}
	}
	if !isPure(w.Name) {
		key += target.String()
	}
	b.built[key] = w
	return w, nil
}

func (b *sourceBuilder) noteDirectory(dir string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dirs = append(b.dirs, dir)
}

func readWheel(file string) (Wheel, error) {
	content, err := os.ReadFile(file)
	return Wheel{Name: filepath.Base(file), Key: hashOf(content), content: content}, err
}

func (b *sourceBuilder) fromArchive(
	ctx context.Context,
	target environment.Target,
	name string,
	source Wheel,
) (Wheel, error) {
	return b.build(ctx, target, source.Key, name, func(t uvTool, dir string) (string, error) {
		file, err := os.Create(filepath.Join(dir, filepath.Base(source.Name)))
		if err != nil {
			return "", err
		}
		source.creds = b.creds
		if err := errors.Join(source.Download(ctx, file), file.Close()); err != nil {
			return "", err
		}
		return t.buildWheel(ctx, file.Name(), dir)
	})
}

func (b *sourceBuilder) fromDirectory(ctx context.Context, target environment.Target, source string) (Wheel, error) {
	declared, _ := readPyproject(source) // the build reports the error
	name := cmp.Or(declared.Project.Name, filepath.Base(source))
	return b.build(ctx, target, source, name, func(t uvTool, dir string) (string, error) {
		return t.build(ctx, source, dir)
	})
}

func (b *sourceBuilder) fromGit(
	ctx context.Context,
	target environment.Target,
	name string,
	source gitSource,
) (Wheel, error) {
	return b.build(ctx, target, source.Commit+source.Subdirectory, name, func(t uvTool, dir string) (string, error) {
		clone := filepath.Join(dir, "clone")
		git := func(args ...string) error {
			cmd := exec.CommandContext(ctx, "git", args...)
			// In a Git hook, these variables would direct the commands to the user's repository.
			cmd.Env = slices.DeleteFunc(append(os.Environ(), "GIT_TERMINAL_PROMPT=0"), repositoryVariable.MatchString)
			if out, err := cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("git: %w: %s", err, strings.TrimSpace(string(out)))
			}
			return nil
		}
		checkout := func() error { return git("-C", clone, "checkout", "--quiet", "--detach", source.Commit) }
		if err := git("clone", "--quiet", "--no-checkout", "--", source.URL, clone); err != nil {
			return "", fmt.Errorf("%w. For a private repository, use SSH or a Git credential helper", err)
		}
		if checkout() != nil { // the commit is on no branch
			if err := errors.Join(git("-C", clone, "fetch", "--quiet", "origin", source.Commit), checkout()); err != nil {
				return "", err
			}
		}
		if err := git("-C", clone, "submodule", "--quiet", "update", "--init", "--recursive"); err != nil {
			return "", err
		}
		return t.buildWheel(ctx, filepath.Join(clone, source.Subdirectory), dir)
	})
}

var repositoryVariable = regexp.MustCompile(`^GIT_(?:DIR|WORK_TREE|INDEX_FILE|COMMON_DIR|OBJECT_DIRECTORY|QUARANTINE_PATH)=`)
