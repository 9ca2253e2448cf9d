// Package environment installs the Python environments of deployments, without network access. The
// client has chosen their wheels.
package environment

import (
	"fmt"
	"slices"
	"strings"
)

// PathOrderWheel is the name of the wheel that a deploy generates. It is not a package of the project.
const PathOrderWheel = "coflux_path_order-1-py3-none-any.whl"

// Spec lists the wheels that make up an environment. It is stored with the deployment.
type Spec struct {
	From string `json:"from"` // the file that lists the packages, such as uv.lock
	Lock string `json:"lock"` // the SHA-256 of its contents
	// Blobs holds the keys of all wheels, and Names their file names.
	Blobs []string `json:"blobs"`
	Names []string `json:"names"`
	// Python is the release that the project selects, such as 3.11 or 3.14t. A node that lacks it uses
	// its own, as all do if it is empty.
	Python string `json:"python,omitempty"`
	// Lacking names the nodes that did not have Python. Nothing reads it, but it makes the next deploy a new
	// version once they do, so that they import the code again.
	Lacking []string `json:"lacking,omitempty"`
	// Targets lists the kinds of interpreters that the environment supports.
	Targets []Target `json:"targets"`
	// Excluded lists the Python releases on other nodes that the project's requires-python
	// excludes, such as 3.10.
	Excluded []string `json:"excluded,omitempty"`
}

// Select returns the index of the interpreter that a machine uses. The first is the machine's own.
func (s Spec) Select(available []Target) int {
	i := slices.IndexFunc(available, func(t Target) bool { return t.Release() == s.Python && s.HasPackagesFor(t) })
	return max(i, 0)
}

// Covers reports whether the environment can be built for all these interpreters, except those that
// the project excludes.
func (s Spec) Covers(pythons []Target) bool {
	return slices.ContainsFunc(pythons, s.HasPackagesFor) && !slices.ContainsFunc(pythons, func(t Target) bool {
		return !s.HasPackagesFor(t) && !slices.Contains(s.Excluded, Release(t.Python))
	})
}

// HasPackagesFor reports whether the environment can be built for an interpreter.
func (s Spec) HasPackagesFor(python Target) bool {
	_, err := s.target(python)
	return err == nil
}

// Packages returns the largest number of the project's packages that any node installs.
func (s Spec) Packages() (n int) {
	for _, t := range s.Targets {
		n = max(n, len(t.Wheels))
	}
	if n > 0 && slices.Contains(s.Names, PathOrderWheel) {
		n--
	}
	return n
}

// target returns the Target that an interpreter installs.
func (s Spec) target(python Target) (Target, error) {
	find := func(python Target) int {
		return slices.IndexFunc(s.Targets, func(t Target) bool { return t.isCompatible(python) })
	}
	i := find(python)
	if i < 0 && python.FreeThreaded { // pure Python works with either build
		i = find(Target{Python: python.Python, Platform: python.Platform})
	}
	if i < 0 {
		return Target{}, s.explainMissing(python)
	}
	t := s.Targets[i]
	for _, index := range append(slices.Clone(t.Wheels), t.Tool) {
		if index < 0 || index >= len(s.Blobs) || index >= len(s.Names) {
			return Target{}, fmt.Errorf("the environment is corrupt: it has no wheel %d", index)
		}
		name := s.Names[index]
		needsGIL := WheelABI(name) != "none" && !strings.HasSuffix(WheelABI(name), "t")
		if python.FreeThreaded && needsGIL {
			return Target{}, fmt.Errorf("the deployment has %s, which does not work with the free-threaded Python %s: on a node, deploy again; start a worker with another --python", name, python.Release())
		}
	}
	return t, nil
}

func (s Spec) explainMissing(python Target) error {
	remedy := ""
	if s.Python != "" && s.Python != python.Release() {
		remedy = fmt.Sprintf(". The project uses Python %s: on a node, run '%s'; start a worker with that --python", s.Python, InstallCommand(s.Python))
	}
	if slices.Contains(s.Excluded, Release(python.Python)) {
		return fmt.Errorf("the project's requires-python excludes Python %s, which this node uses%s", python.Release(), remedy)
	}
	return fmt.Errorf("the deployment has no packages for %s: deploy it again while this node or worker is up%s", python, remedy)
}

// InstallCommand returns a command that installs a Python release where a node finds it.
func InstallCommand(release string) string { return "uv python install " + release }
