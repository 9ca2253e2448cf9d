package resolve

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

// uvTool runs uv on the client's machine, in the project directory, so that uv reads the project's
// settings.
type uvTool struct {
	dir     string
	indexes []namedIndex // in addition to the user's
	// noTags supplies a version to builds that would take it from Git. It would also override that
	// of a source distribution.
	noTags bool
}

const (
	ownPackage     = "coflux-node" // never deployed, because every node has the SDK
	unknownVersion = "0+unknown"
)

func (t uvTool) run(ctx context.Context, input string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "uv", append([]string{"--quiet", "--color", "never"}, args...)...)
	cmd.Dir, cmd.Stdin = t.dir, strings.NewReader(input)
	cmd.Env = append([]string{"SOURCE_DATE_EPOCH=315532800"}, cmd.Environ()...) // makes wheels reproducible
	if t.noTags {
		cmd.Env = slices.Insert(cmd.Env, 0, "SETUPTOOLS_SCM_PRETEND_VERSION="+unknownVersion)
	}
	if len(t.indexes) > 0 { // --index would replace the variable, and show passwords to other users
		indexes := strings.Fields(os.Getenv("UV_INDEX"))
		for _, index := range t.indexes {
			indexes = append(indexes, strings.TrimPrefix(index.Name+"="+index.URL, "="))
		}
		cmd.Env = append(cmd.Env, "UV_INDEX="+strings.Join(indexes, " "))
	}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return nil, errors.New("uv is not installed on this machine, but is required to resolve the packages for the nodes: pip install uv")
	}
	if err != nil {
		return nil, errors.New(cmp.Or(strings.TrimPrefix(strings.TrimSpace(stderr.String()), "error: "), err.Error()))
	}
	return out, nil
}

// selectWheels finds, for each package, a wheel that runs on the given kind of node.
func (t uvTool) selectWheels(ctx context.Context, kind environment.Target, r request) ([]Wheel, error) {
	platform, err := uvPlatform(kind.Platform)
	if err != nil {
		return nil, err
	}
	args := append([]string{"pip", "compile", "-", "--format", "pylock.toml", "--no-header", "--only-binary", ":all:", "--no-python-downloads",
		"--python-version", kind.Python, "--python-platform", platform}, r.args...)
	var output string
	if r.preferred != "" { // uv prefers the versions in its output file
		file, err := writeTemp(r.workDir, standardLock, r.preferred)
		if err != nil {
			return nil, err
		}
		output, args = file, append(args, "--output-file", file)
	}
	t.indexes = r.indexes
	out, err := t.compile(ctx, r.text, args)
	if err != nil {
		return nil, err
	}
	base := t.dir // of the relative paths in the result
	if output != "" {
		if out, err = os.ReadFile(output); err != nil {
			return nil, err
		}
		base = filepath.Dir(output)
	}
	var lock pylock
	if err := toml.Unmarshal(out, &lock); err != nil {
		return nil, fmt.Errorf("uv produced invalid TOML: %w", err)
	}
	var wheels []Wheel
	for _, p := range lock.Packages {
		if p.Directory.Path != "" {
			p.Directory.Path = absPath(base, p.Directory.Path)
			settings, _ := readPyproject(p.Directory.Path) // uv has read it
			if isPackage := settings.Tool.UV.Package; p.Directory.Path == t.dir || isPackage != nil && !*isPackage {
				continue // the project's code is sent anyway
			}
		}
		if p.Archive.Path != "" {
			p.Archive.Path = absPath(base, p.Archive.Path)
			p.Archive.URL = fileURL(p.Archive.Path)
		}
		if p.Name == ownPackage || r.projectWheel != "" && p.Archive.Path == r.projectWheel {
			continue
		}
		w, err := r.wheelOf(ctx, p)
		if err != nil {
			return nil, err
		}
		wheels = append(wheels, w)
	}
	return wheels, nil
}

// wheelOf chooses or builds the wheel of a resolved package.
func (r request) wheelOf(ctx context.Context, p pylockPackage) (Wheel, error) {
	if p.Archive.Path != "" && r.workDir != "" && isInside(r.workDir, p.Archive.Path) {
		return readWheel(p.Archive.Path)
	}
	if archive, ok := p.Archive.download(); ok && strings.HasSuffix(archive.Name, ".whl") {
		p.Wheels = append(p.Wheels, p.Archive)
	} else if ok && p.Archive.Subdirectory == "" {
		p.Sdist = p.Archive
	}
	var candidates []Wheel
	var mismatch error
	for _, file := range p.Wheels {
		if w, ok := file.download(); !ok {
			continue
		} else if err := r.hashes.verify(p.Name, p.Version, w); err != nil {
			mismatch = err
		} else {
			candidates = append(candidates, w)
		}
	}
	switch source, hasSource := p.Sdist.download(); {
	case len(candidates) > 0:
		return bestWheel(candidates), nil
	case mismatch != nil:
		return Wheel{}, mismatch
	case r.builder == nil:
	case hasSource:
		if err := r.hashes.verify(p.Name, p.Version, source); err != nil {
			return Wheel{}, err
		}
		return r.builder.fromArchive(ctx, source)
	case p.Directory.Path != "":
		return r.builder.fromDirectory(ctx, p.Directory.Path)
	case p.VCS.Commit != "":
		return r.builder.fromGit(ctx, p.Name, p.VCS)
	}
	return Wheel{}, fmt.Errorf("no registry has a wheel for %s: build one with 'uv build', list its folder in UV_FIND_LINKS, and require the package by name", strings.TrimSpace(p.Name+" "+p.Version))
}

// pylock is the contents of pylock.toml.
type pylock struct {
	CreatedBy string `toml:"created-by"`
	Packages  []pylockPackage
}

type pylockPackage struct {
	Name, Version  string
	Directory      struct{ Path string }
	VCS            gitSource
	Wheels         []distribution
	Sdist, Archive distribution // Archive is a file that is required by its path or URL
}

type gitSource struct {
	URL, Subdirectory string
	Reference         string `toml:"requested-revision"`
	Commit            string `toml:"commit-id"`
}

// distribution is a file in pylock.toml.
type distribution struct {
	URL, Path, Subdirectory string
	Hashes                  struct{ SHA256 string }
}

// download describes how to download the file, if its location and hash are known.
func (d distribution) download() (Wheel, bool) {
	location, err := url.Parse(d.URL)
	if err != nil || d.URL == "" || d.Hashes.SHA256 == "" {
		return Wheel{}, false
	}
	return Wheel{Name: path.Base(location.Path), Key: d.Hashes.SHA256, Sources: []string{d.URL}}, true
}

// bestWheel picks one of a package's wheels, all of which run on the node. It prefers a
// platform-specific wheel to a universal one.
func bestWheel(candidates []Wheel) Wheel {
	i := slices.IndexFunc(candidates, func(w Wheel) bool { return !strings.HasSuffix(w.Name, "-none-any.whl") })
	chosen := candidates[max(i, 0)]
	var local, remote []string
	for _, w := range candidates {
		switch {
		case w.Key != chosen.Key:
		case strings.HasPrefix(w.Sources[0], "file:"):
			local = append(local, w.Sources[0])
		default:
			remote = append(remote, w.Sources[0])
		}
	}
	chosen.Sources = append(local, remote...)
	return chosen
}

// glibcMinorVersions lists the minor versions (2.N) of glibc for which uv can choose wheels.
var glibcMinorVersions = []int{17, 28, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40}

// uvPlatform returns uv's name for a platform.
func uvPlatform(platform string) (string, error) {
	kind, libcVersion := environment.SplitPlatform(platform)
	machine, libc, _ := strings.Cut(kind, " ")
	if machine != "x86_64" && machine != "aarch64" {
		return "", fmt.Errorf("no packages are available for architecture %s", cmp.Or(machine, "unknown"))
	}
	if libc != "glibc" {
		return machine + "-unknown-linux-musl", nil
	}
	minor, _ := strconv.Atoi(strings.TrimPrefix(libcVersion, "2."))
	i, exact := slices.BinarySearch(glibcMinorVersions, minor)
	if !exact {
		i--
	}
	if i < 0 {
		return "", fmt.Errorf("the C library %s is too old for packages: 2.17 or newer is required", libcVersion)
	}
	return fmt.Sprintf("%s-manylinux_2_%d", machine, glibcMinorVersions[i]), nil
}
