// Package environment installs the Python environments of deployments, without network access. The
// client has chosen their wheels.
package environment

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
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
	// Targets lists the kinds of nodes that the environment supports.
	Targets []Target `json:"targets"`
	// Excluded lists the Python releases on other nodes that the project's requires-python
	// excludes, such as 3.10.
	Excluded []string `json:"excluded,omitempty"`
}

// Target is a kind of node and the wheels that it installs.
type Target struct {
	Python   string `json:"python"`   // the lowest version of its release, such as 3.11.2
	Platform string `json:"platform"` // architecture and oldest C library, such as "x86_64 glibc 2.36"
	Tool     int    `json:"tool"`     // index in Blobs of uv, which installs the other wheels
	Wheels   []int  `json:"wheels"`   // indexes in Blobs of the other wheels
}

// String returns a human-readable name for the kind of node.
func (t Target) String() string { return "Python " + Release(t.Python) + " on " + t.Platform }

// Release returns the major.minor part of a version.
func Release(version string) string {
	parts := strings.SplitN(version, ".", 3)
	return strings.Join(parts[:min(2, len(parts))], ".")
}

// isCompatible reports whether the target's wheels run on a node. With an older C library or patch
// release, some of their dependencies would be missing.
func (t Target) isCompatible(python, platform string) bool {
	targetMachine, targetLibc := SplitPlatform(t.Platform)
	machine, libc := SplitPlatform(platform)
	return targetMachine == machine && Release(t.Python) == Release(python) && compareVersions(libc, targetLibc) >= 0
}

// SplitPlatform splits a platform into the kind of system and the version of its C library.
func SplitPlatform(platform string) (kind, version string) {
	if parts := strings.Fields(platform); len(parts) == 3 {
		return parts[0] + " " + parts[1], parts[2]
	}
	return platform, ""
}

func compareVersions(a, b string) int {
	numbers := func(version string) (all []int) {
		for part := range strings.SplitSeq(version, ".") {
			n, _ := strconv.Atoi(part) // a non-numeric part counts as 0
			all = append(all, n)
		}
		return all
	}
	return slices.Compare(numbers(a), numbers(b))
}

// MinimalTargets returns the fewest targets whose wheels run on all the given Python versions and
// platforms.
func MinimalTargets(nodes []Target) (targets []Target) {
	for _, n := range nodes {
		kind, libc := SplitPlatform(n.Platform)
		i := slices.IndexFunc(targets, func(t Target) bool {
			targetKind, _ := SplitPlatform(t.Platform)
			return targetKind == kind && Release(t.Python) == Release(n.Python)
		})
		if i < 0 {
			targets = append(targets, Target{Python: n.Python, Platform: n.Platform})
			continue
		}
		if _, targetLibc := SplitPlatform(targets[i].Platform); compareVersions(libc, targetLibc) < 0 {
			targets[i].Platform = n.Platform
		}
		if compareVersions(n.Python, targets[i].Python) < 0 {
			targets[i].Python = n.Python
		}
	}
	slices.SortFunc(targets, func(a, b Target) int {
		return cmp.Or(strings.Compare(a.Platform, b.Platform), compareVersions(a.Python, b.Python))
	})
	return targets
}

// Covers reports whether the environment can be built on all these kinds of nodes, except those
// that the project excludes.
func (s Spec) Covers(nodes []Target) bool {
	anySupported := false
	for _, n := range nodes {
		supported := s.Supports(n.Python, n.Platform)
		if anySupported = anySupported || supported; !supported && !slices.Contains(s.Excluded, Release(n.Python)) {
			return false
		}
	}
	return anySupported
}

// Supports reports whether the environment can be built on a node.
func (s Spec) Supports(python, platform string) bool {
	_, err := s.target(python, platform)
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

// target returns the Target that a node installs.
func (s Spec) target(python, platform string) (Target, error) {
	i := slices.IndexFunc(s.Targets, func(t Target) bool { return t.isCompatible(python, platform) })
	if i < 0 && slices.Contains(s.Excluded, Release(python)) {
		return Target{}, fmt.Errorf("the project's requires-python excludes Python %s, which this node uses", Release(python))
	}
	if i < 0 {
		return Target{}, fmt.Errorf("the deployment has no packages for Python %s on %s: deploy it again while this node or worker is up", Release(python), platform)
	}
	t := s.Targets[i]
	for _, index := range append(slices.Clone(t.Wheels), t.Tool) {
		if index < 0 || index >= len(s.Blobs) || index >= len(s.Names) {
			return Target{}, fmt.Errorf("the environment is corrupt: it has no wheel %d", index)
		}
	}
	return t, nil
}
