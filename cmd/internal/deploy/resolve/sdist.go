package resolve

import (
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

// remedyHint follows an error of the resolution.
const remedyHint = `If the tasks do not need a package, leave it out in pyproject.toml: [tool.coflux] exclude-packages = ["NAME"], or choose another file with requirements = "FILE". ` +
	`For a package with compiled code and no wheel, build one with 'uv build' or 'pip wheel' on a machine like the nodes, and set UV_FIND_LINKS to its directory`

// withoutWheel matches the name of a package that uv has rejected only because it has no wheel.
var withoutWheel = regexp.MustCompile("(?:Wheels\\s+are\\s+required|Building\\s+source\\s+distributions)\\s+for\\s+`([^`]+)`")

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
		if !t.noTags && missingTags.MatchString(err.Error()) {
			t.noTags = true
			continue
		}
		match := withoutWheel.FindStringSubmatch(err.Error())
		if match == nil || slices.Contains(fromSource, match[1]) {
			return lock, "", err
		}
		if len(fromSource) == maxSourcePackages {
			return lock, "", fmt.Errorf("at most %d packages can be built from source, so choose versions that have wheels: %w", maxSourcePackages, err)
		}
		if err := t.explainCompiled(ctx, kind, r, match[1], err.Error()); err != nil {
			return lock, "", err
		}
		fromSource, args = append(fromSource, match[1]), append(args, "--no-binary", match[1])
	}
}

// sourceBuilder builds the wheels of packages that have none on the client's machine, each once.
type sourceBuilder struct {
	tool  uvTool
	dir   string
	creds *credentials

	mu    sync.Mutex
	built map[string]Wheel // by the hash, path or commit of the source
	dirs  []string         // the local directories among them
}

// build returns the wheel that run writes into a directory. It must be pure Python, because the
// client's machine may differ from the nodes.
func (b *sourceBuilder) build(key, name string, run func(dir string) (string, error)) (Wheel, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if w, ok := b.built[key]; ok {
		return w, nil
	}
	dir, err := os.MkdirTemp(b.dir, "sdist-*")
	if err != nil {
		return Wheel{}, err
	}
	file, err := run(dir)
	if err != nil {
		return Wheel{}, fmt.Errorf("there is no wheel, and %s cannot be built without a compiler: %w", name, err)
	}
	if !strings.HasSuffix(file, "-none-any.whl") {
		return Wheel{}, fmt.Errorf("there is no wheel, and %s is not pure Python", name)
	}
	w, err := readWheel(file)
	if err == nil {
		b.built[key] = w
	}
	return w, err
}

func readWheel(file string) (Wheel, error) {
	content, err := os.ReadFile(file)
	return Wheel{Name: filepath.Base(file), Key: hashOf(content), content: content}, err
}

func (b *sourceBuilder) fromArchive(ctx context.Context, source Wheel) (Wheel, error) {
	return b.build(source.Key, source.Name, func(dir string) (string, error) {
		file, err := os.Create(filepath.Join(dir, filepath.Base(source.Name)))
		if err != nil {
			return "", err
		}
		source.creds = b.creds
		if err := errors.Join(source.Download(ctx, file), file.Close()); err != nil {
			return "", err
		}
		return b.tool.buildWheel(ctx, file.Name(), dir)
	})
}

func (b *sourceBuilder) fromDirectory(ctx context.Context, source string) (Wheel, error) {
	return b.build(source, filepath.Base(source), func(dir string) (string, error) {
		b.dirs = append(b.dirs, source)
		return b.tool.build(ctx, source, dir)
	})
}

func (b *sourceBuilder) fromGit(ctx context.Context, name string, source gitSource) (Wheel, error) {
	return b.build(source.Commit+source.Subdirectory, name, func(dir string) (string, error) {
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
		return b.tool.buildWheel(ctx, filepath.Join(clone, source.Subdirectory), dir)
	})
}

var repositoryVariable = regexp.MustCompile(`^GIT_(?:DIR|WORK_TREE|INDEX_FILE|COMMON_DIR|OBJECT_DIRECTORY|QUARANTINE_PATH)=`)
