package environment

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// remedyHint follows an error of the resolution.
const remedyHint = `If the tasks do not need a package, leave it out in pyproject.toml: [tool.coflux] exclude-packages = ["NAME"], or choose another file with requirements = "FILE". ` +
	`For a package with compiled code and no wheel, build one with 'uv build' or 'pip wheel' on a machine like the nodes, and set UV_FIND_LINKS to its directory`

// withoutWheel matches the name of a package that uv has rejected only because it has no wheel.
var withoutWheel = regexp.MustCompile("Wheels\\s+are\\s+required\\s+for\\s+`([^`]+)`")

// maxSourcePackages limits the packages of one deployment that are built from source.
const maxSourcePackages = 50

// compile resolves the packages. It allows source distributions only for those that cannot be resolved
// otherwise, so an older version with a wheel is preferred.
func (t uvTool) compile(ctx context.Context, input string, args []string) ([]byte, error) {
	var fromSource []string
	for {
		out, err := t.run(ctx, input, args...)
		if err == nil {
			return out, nil
		}
		match := withoutWheel.FindStringSubmatch(err.Error())
		if match == nil || slices.Contains(fromSource, match[1]) {
			return nil, err
		}
		if len(fromSource) == maxSourcePackages {
			return nil, fmt.Errorf("at most %d packages can be built from source, so choose versions that have wheels: %w", maxSourcePackages, err)
		}
		fromSource, args = append(fromSource, match[1]), append(args, "--no-binary", match[1])
	}
}

// sourceBuilder builds the wheels of source distributions on the client's machine, each once.
type sourceBuilder struct {
	tool   uvTool
	dir    string
	creds  *credentials
	locked map[string]bool // the allowed hashes; empty if there is no lock file

	mu    sync.Mutex
	built map[string]Wheel // by the hash of the source
}

// build returns the wheel of a source distribution. It must be pure Python, because the client's
// machine may differ from the nodes.
func (b *sourceBuilder) build(ctx context.Context, source Wheel) (Wheel, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if w, ok := b.built[source.Key]; ok {
		return w, nil
	}
	if len(b.locked) > 0 && !b.locked[source.Key] {
		return Wheel{}, fmt.Errorf("%s does not match the SHA-256 in the lock file: regenerate it, or find out who replaced the package", source.Name)
	}
	dir, err := os.MkdirTemp(b.dir, "sdist-*")
	if err != nil {
		return Wheel{}, err
	}
	file, err := os.Create(filepath.Join(dir, filepath.Base(source.Name)))
	if err != nil {
		return Wheel{}, err
	}
	source.creds = b.creds
	if err := errors.Join(source.Download(ctx, file), file.Close()); err != nil {
		return Wheel{}, err
	}
	name, err := b.tool.buildWheel(ctx, file.Name(), dir)
	if err != nil {
		return Wheel{}, fmt.Errorf("there is no wheel, and %s cannot be built: %w", source.Name, err)
	}
	if !strings.HasSuffix(name, "-none-any.whl") {
		return Wheel{}, fmt.Errorf("there is no wheel, and %s is not pure Python", source.Name)
	}
	content, err := os.ReadFile(name)
	if err != nil {
		return Wheel{}, err
	}
	b.built[source.Key] = Wheel{Name: filepath.Base(name), Key: hashOf(content), content: content}
	return b.built[source.Key], nil
}
