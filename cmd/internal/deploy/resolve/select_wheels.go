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
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/cmd/internal/deploy/uv"
	"github.com/coflux-mesh/coflux/node/code/environment"
)

// uvTool runs uv on the client's machine, in the project directory, so that uv reads the project's
// settings.
type uvTool struct {
	dir     string
	indexes []namedIndex // in addition to the user's
	// version is supplied to builds that would take theirs from Git. It would also override that of a
	// source distribution.
	version string
	python  string   // the interpreter for builds, or "" for uv's choice
	env     []string // additional environment variables
	// macOS is the nodes' major version of macOS, if they run on it.
	macOS string
}

const (
	ownPackage     = "coflux-node" // never deployed, because every node has the SDK
	unknownVersion = "0+unknown"
)

// versionVariables are the variables from which build backends take a version instead of asking Git.
var versionVariables = []string{
	"SETUPTOOLS_SCM_PRETEND_VERSION", "PDM_BUILD_SCM_VERSION",
	"POETRY_DYNAMIC_VERSIONING_BYPASS", "UV_DYNAMIC_VERSIONING_BYPASS",
}

func (t uvTool) run(ctx context.Context, input string, args ...string) ([]byte, error) {
	cmd := uv.Command(ctx, args...)
	cmd.Dir, cmd.Stdin = t.dir, strings.NewReader(input)
	cmd.Env = append([]string{"SOURCE_DATE_EPOCH=315532800"}, cmd.Environ()...) // makes wheels reproducible
	if t.version != "" {
		for _, name := range versionVariables {
			cmd.Env = slices.Insert(cmd.Env, 0, name+"="+t.version)
		}
	}
	cmd.Env = append(cmd.Env, t.env...)
	if t.macOS != "" { // uv's name for the platform has no version
		cmd.Env = append(cmd.Env, "MACOSX_DEPLOYMENT_TARGET="+t.macOS+".0")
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
	t.indexes, t.macOS = r.indexes, macOSVersion(kind.Platform)
	args := slices.Concat(r.settings, r.args, []string{"--python-version", kind.Python, "--python-platform", platform})
	lock, base, err := t.compileWithSources(ctx, kind, r, args)
	if err != nil {
		return nil, err
	}
	if r.builder != nil {
		lock, base = t.preferSources(ctx, r, args, lock, base)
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
		if errors.As(err, new(buildError)) && p.Sdist.URL != "" {
			if wheels := t.describeWheels(ctx, kind, r, p.Name, p.Name+"=="+p.Version); wheels != "" {
				err = fmt.Errorf("%w\n%s", err, wheels)
			}
		}
		if err != nil {
			return nil, err
		}
		wheels = append(wheels, w)
	}
	return wheels, nil
}

var repeatedEntry = regexp.MustCompile(`ZIP\s+file\s+contains\s+multiple\s+entries`)

// compile resolves a request to wheels. It also returns the directory that the paths in the result are
// relative to.
func (t uvTool) compile(ctx context.Context, r request, args []string) (lock pylock, base string, err error) {
	// uv prefers the versions in its output file.
	output, err := writeTemp(r.workDir, standardLock, "lock-version = \"1.0\"\ncreated-by = \"uv\"\n"+cmp.Or(r.preferred, "packages = []\n"))
	if err != nil {
		return lock, "", err
	}
	args = append([]string{"pip", "compile", "-", "--format", "pylock.toml", "--no-header", "--only-binary", ":all:", "--no-python-downloads", "--output-file", output}, args...)
	_, err = t.run(ctx, r.text, args...)
	if err != nil && repeatedEntry.MatchString(err.Error()) {
		// Only the wheel's metadata is read here. A node removes a repeated directory, and validates the rest.
		t.env = append(slices.Clone(t.env), "UV_INSECURE_NO_ZIP_VALIDATION=1")
		_, err = t.run(ctx, r.text, args...)
	}
	if err != nil {
		return lock, "", err
	}
	if _, err := toml.DecodeFile(output, &lock); err != nil {
		return lock, "", fmt.Errorf("uv produced invalid TOML: %w", err)
	}
	return lock, filepath.Dir(output), nil
}

// selectForBuild is selectWheels for the target's build of Python, with or without the GIL. uv takes
// that from an interpreter on this machine, which is usually of the right kind.
func (t uvTool) selectForBuild(ctx context.Context, kind environment.Target, r request) ([]Wheel, error) {
	isForOtherBuild := func(w Wheel) bool {
		abi := environment.WheelABI(w.Name)
		isFreeThreaded := strings.HasSuffix(abi, "t")
		fitsBoth := abi == "none" || strings.Contains(abi, ".")
		return !fitsBoth && isFreeThreaded != kind.FreeThreaded
	}
	exact := r
	exact.settings = append(slices.Clone(r.settings), "--python", map[bool]string{false: "3+gil", true: "3+freethreaded"}[kind.FreeThreaded])
	if kind.FreeThreaded || r.isLocalFreeThreaded {
		if wheels, err := t.selectWheels(ctx, kind, exact); err == nil || !strings.Contains(err.Error(), "No interpreter found") {
			return wheels, err
		}
	}
	wheels, err := t.selectWheels(ctx, kind, r)
	i := slices.IndexFunc(wheels, isForOtherBuild)
	if i < 0 {
		return wheels, err
	}
	if wheels, err := t.selectWheels(ctx, kind, exact); err == nil {
		return wheels, nil
	}
	name, _ := splitWheelName(wheels[i].Name)
	return nil, fmt.Errorf("%s has compiled code, and uv chooses wheels for a free-threaded or a regular Python only if this machine has one of that kind: run '%s' here",
		name, environment.InstallCommand(kind.Release()))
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
		return r.builder.fromArchive(ctx, r.target, p.Name, source)
	case p.Directory.Path != "":
		r.builder.noteDirectory(p.Directory.Path)
		return r.builder.fromDirectory(ctx, r.target, p.Directory.Path)
	case p.VCS.Commit != "":
		return r.builder.fromGit(ctx, r.target, p.Name, p.VCS)
	}
	return Wheel{}, fmt.Errorf("no registry has a wheel for %s: build one with 'uv build', list its folder in UV_FIND_LINKS, and require the package by name", strings.TrimSpace(p.Name+" "+p.Version))
}

// pylock is the contents of pylock.toml.
type pylock struct {
	DefaultGroups []string `toml:"default-groups"`
	Packages      []pylockPackage
}

type pylockPackage struct {
	Name, Version, Marker, Index string
	Directory                    struct{ Path string }
	VCS                          gitSource
	Wheels                       []distribution
	Sdist, Archive               distribution // Archive is a file that is required by its path or URL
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

// macPlatforms maps the kinds of Macs to uv's names for them.
var macPlatforms = map[string]string{"arm64 macos": "aarch64-apple-darwin", "x86_64 macos": "x86_64-apple-darwin"}

// macOSVersion returns the version of macOS in a platform, or "" for another system.
func macOSVersion(platform string) string {
	kind, version := environment.SplitPlatform(platform)
	if macPlatforms[kind] == "" {
		return ""
	}
	return version
}

// uvPlatform returns uv's name for a platform.
func uvPlatform(platform string) (string, error) {
	kind, libcVersion := environment.SplitPlatform(platform)
	if name, isMac := macPlatforms[kind]; isMac {
		return name, nil
	}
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
