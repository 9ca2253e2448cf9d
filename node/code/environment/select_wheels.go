package environment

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
)

// uvTool runs uv on the client's machine, in the project directory, so that uv reads the project's
// settings.
type uvTool struct{ dir string }

func (t uvTool) run(ctx context.Context, input string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "uv", append([]string{"--quiet", "--color", "never"}, args...)...)
	cmd.Dir, cmd.Stdin = t.dir, strings.NewReader(input)
	// Make wheels reproducible, and supply a version, because a directory is built without the Git
	// tags that may define it.
	cmd.Env = append([]string{"SOURCE_DATE_EPOCH=315532800", "SETUPTOOLS_SCM_PRETEND_VERSION=0+unknown"}, cmd.Environ()...)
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

// request lists the packages to select wheels for, as a file or as requirements.txt-style text.
type request struct {
	file, text   string
	args         []string
	builtDir     string         // directory of the wheels built for the deployment
	projectWheel string         // omitted, because the project's code is sent anyway
	builder      *sourceBuilder // nil if only wheels may be selected
}

// selectWheels finds, for each package, a wheel that runs on the given kind of node.
func (t uvTool) selectWheels(ctx context.Context, kind Target, r request) ([]Wheel, error) {
	platform, err := uvPlatform(kind.Platform)
	if err != nil {
		return nil, err
	}
	args := append([]string{"pip", "compile", cmp.Or(r.file, "-"), "--format", "pylock.toml", "--no-header", "--only-binary", ":all:", "--no-python-downloads",
		"--python-version", kind.Python, "--python-platform", platform}, r.args...)
	out, err := t.compile(ctx, r.text, args)
	if err != nil {
		return nil, err
	}
	var lock struct {
		Packages []struct {
			Name, Version string
			Directory     struct{ Path string }
			Archive       struct { // a wheel on this machine
				Path   string
				Hashes struct{ SHA256 string }
			}
			Wheels []distribution
			Sdist  distribution
		}
	}
	if err := toml.Unmarshal(out, &lock); err != nil {
		return nil, fmt.Errorf("uv produced invalid TOML: %w", err)
	}
	var wheels []Wheel
	for _, p := range lock.Packages {
		if p.Directory.Path == "." || p.Name == "coflux-node" { // the project's code is sent anyway, and every node has the SDK
			continue
		}
		if file := p.Archive.Path; strings.HasSuffix(file, ".whl") {
			if file = absPath(t.dir, file); file == r.projectWheel {
				continue
			}
			w := Wheel{Name: filepath.Base(file), Key: p.Archive.Hashes.SHA256, Sources: []string{(&url.URL{Scheme: "file", Path: filepath.ToSlash(file)}).String()}}
			if r.builtDir != "" && strings.HasPrefix(file, r.builtDir) {
				if w.content, err = os.ReadFile(file); err != nil {
					return nil, err
				}
			}
			wheels = append(wheels, w)
			continue
		}
		var candidates []Wheel
		for _, w := range p.Wheels {
			if candidate, ok := w.download(); ok {
				candidates = append(candidates, candidate)
			}
		}
		if source, ok := p.Sdist.download(); ok && len(candidates) == 0 && r.builder != nil {
			built, err := r.builder.build(ctx, source)
			if err != nil {
				return nil, err
			}
			wheels = append(wheels, built)
			continue
		}
		if len(candidates) == 0 {
			return nil, fmt.Errorf("no registry has a wheel for %s: build one with 'uv build', list its folder in UV_FIND_LINKS, and require the package by name", strings.TrimSpace(p.Name+" "+p.Version))
		}
		wheels = append(wheels, bestWheel(candidates))
	}
	return wheels, nil
}

// distribution is a file in pylock.toml.
type distribution struct {
	URL    string
	Hashes struct{ SHA256 string }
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
	kind, libcVersion := splitPlatform(platform)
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
