package resolve

import (
	"context"
	_ "embed"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

// toolchain builds wheels for one target on the client's machine.
type toolchain struct {
	tool   uvTool
	target environment.Target
	// obstacle says why this machine cannot compile for the target, and what to do. It is "" if it can.
	obstacle string
	// onlyGenerates means that a wheel without machine code is complete, and works whatever its tags are.
	onlyGenerates bool
}

// platformScript prints the kind of platform, as in environment.Target, and the interpreter.
const platformScript = `import platform, sys
linux = platform.libc_ver()[0] or "musl"
system = {"linux": linux, "darwin": "macos"}.get(sys.platform, platform.system())
sys.stdout.buffer.write(f"{platform.machine()} {system}:{sys.executable}".encode())`

//go:embed crossbuild.py
var crossBuildModule string

// newToolchain looks for the target's Python on this machine. Without it, or on another platform,
// builds get no compilers, so that they fail early instead of producing code that the nodes cannot run.
func newToolchain(ctx context.Context, t uvTool, target environment.Target, workDir string) (toolchain, error) {
	t.macOS = macOSVersion(target.Platform)
	c := toolchain{tool: t, target: target}
	probe := func(request string) (python, platform string, err error) {
		args := []string{"run", "--no-project", "--no-python-downloads", "--python", request}
		out, err := t.run(ctx, "", append(args, "python", "-I", "-c", platformScript)...)
		platform, python, _ = strings.Cut(strings.TrimSpace(string(out)), ":")
		return python, platform, err
	}
	python, platform, err := probe("cpython@" + target.Release())
	c.tool.python = python
	if err != nil {
		const format = "this machine lacks the nodes' Python %s. Run '%s' here"
		c.obstacle = fmt.Sprintf(format, target.Release(), environment.InstallCommand(target.Release()))
		if c.tool.python, platform, err = probe("cpython"); err != nil {
			return c, err
		}
	}
	if kind, _ := environment.SplitPlatform(target.Platform); kind != platform {
		const format = "this machine has the platform %s, and the nodes have %s. %s"
		c.obstacle = fmt.Sprintf(format, platform, target.Platform, deployElsewhere)
		module, err := writeTemp(workDir, "sitecustomize.py", crossBuildModule)
		if err != nil {
			return c, err
		}
		c.tool.env = append(c.tool.env, "PYTHONPATH="+filepath.Dir(module), "COFLUX_BUILD_PLATFORM="+target.Platform)
	}
	if c.obstacle != "" {
		c.tool.env = append(c.tool.env, "CC=false", "CXX=false", "FC=false", "RUSTC=false", "CARGO=false")
	}
	return c, nil
}

const deployElsewhere = "Deploy from a machine or container like the nodes, for example in CI"

// build returns the wheel of a package, whose path run returns. It fails unless the wheel works on
// the target.
func (c toolchain) build(name string, run func(uvTool) (string, error)) (Wheel, error) {
	file, err := run(c.tool)
	if err != nil && c.obstacle != "" {
		return Wheel{}, fmt.Errorf("%s cannot be built: %w\nIt gets no compiler, because %s", name, err, c.obstacle)
	}
	if err != nil {
		return Wheel{}, fmt.Errorf("%s cannot be built: %w", name, err)
	}
	w, err := readWheel(file)
	if err != nil || isPure(w.Name) {
		return w, err
	}
	code, err := readNativeCode(w.content, c.target)
	if err != nil {
		return Wheel{}, fmt.Errorf("the build of %s has produced an invalid wheel: %w", name, err)
	}
	if c.onlyGenerates && !code.hasOwn && !code.hasForeign { // Poetry tags every wheel that has a build script
		return w, nil
	}
	machine, system, version := splitTarget(c.target)
	if system == "glibc" && environment.CompareVersions(code.glibc, version) > 0 {
		const format = "%s needs glibc %s if it is built on this machine, but the oldest node has %s. %s"
		return Wheel{}, fmt.Errorf(format, name, code.glibc, version, deployElsewhere)
	}
	tags := parseTags(w.Name)
	anyGlibc := environment.Target{Platform: machine + " glibc 3"}
	if c.obstacle == "" && system == "glibc" && !tags.fitsPlatform(c.target) && tags.fitsPlatform(anyGlibc) {
		// Some backends name the client's glibc, whichever symbols the code uses.
		w.Name = w.Name[:strings.LastIndexByte(w.Name, '-')] + "-linux_" + machine + ".whl"
		tags = parseTags(w.Name)
	}
	// A backend may take the tags from crossbuild.py, and the binaries from elsewhere.
	isMislabeled := code.hasForeign && !code.hasOwn
	if c.obstacle != "" && (isMislabeled || !tags.fits(c.target)) {
		return Wheel{}, fmt.Errorf("%s is not pure Python, and %s", name, c.obstacle)
	}
	if !tags.fits(c.target) {
		return Wheel{}, fmt.Errorf("the build of %s has produced %s, which is not for %s", name, w.Name, c.target)
	}
	return w, nil
}
