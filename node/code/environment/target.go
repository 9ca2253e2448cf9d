package environment

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

// Target is a kind of interpreter and the wheels that it installs.
type Target struct {
	Python       string `json:"python"` // the lowest version of its release, such as 3.11.2
	FreeThreaded bool   `json:"freeThreaded,omitempty"`
	Platform     string `json:"platform"` // architecture and oldest C library or macOS: "x86_64 glibc 2.36", "arm64 macos 15"
	Tool         int    `json:"tool"`     // index in Blobs of uv, which installs the other wheels
	Wheels       []int  `json:"wheels"`   // indexes in Blobs of the other wheels
}

// TargetOf returns the kind of an interpreter.
func TargetOf(p interpreter.Probe) Target {
	return Target{Python: p.Release(), FreeThreaded: p.FreeThreaded, Platform: p.Platform}
}

// Targets returns the interpreters of a machine from the results of their Version methods, its own
// first. Workers have no such list, but only their own version.
func Targets(versions []string, own, platform string) (targets []Target) {
	if len(versions) == 0 {
		versions = []string{own}
	}
	for _, version := range versions {
		python, isFreeThreaded := strings.CutSuffix(version, "t")
		targets = append(targets, Target{Python: python, FreeThreaded: isFreeThreaded, Platform: platform})
	}
	return targets
}

// String returns a human-readable name for the kind of interpreter.
func (t Target) String() string { return "Python " + t.Release() + " on " + t.Platform }

// Version returns a name such as 3.11.2, or 3.14.0t for a free-threaded build.
func (t Target) Version() string { return t.Python + t.suffix() }

// Release is like Version without the patch number.
func (t Target) Release() string { return Release(t.Python) + t.suffix() }

func (t Target) suffix() string {
	if t.FreeThreaded {
		return "t"
	}
	return ""
}

// Release returns the major.minor part of a version.
func Release(version string) string {
	parts := strings.SplitN(version, ".", 3)
	return strings.Join(parts[:min(2, len(parts))], ".")
}

// isCompatible reports whether the target's wheels run on an interpreter. With an older C library,
// some of their dependencies would be missing.
func (t Target) isCompatible(python Target) bool {
	targetMachine, targetLibc := SplitPlatform(t.Platform)
	machine, libc := SplitPlatform(python.Platform)
	return targetMachine == machine && t.Release() == python.Release() && CompareVersions(libc, targetLibc) >= 0
}

// SplitPlatform splits a platform into the kind of system and the version of its C library, or of
// macOS.
func SplitPlatform(platform string) (kind, version string) {
	if parts := strings.Fields(platform); len(parts) == 3 {
		return parts[0] + " " + parts[1], parts[2]
	}
	return platform, ""
}

// CompareVersions compares dotted numbers. A part that is missing or not a number counts as 0.
func CompareVersions(a, b string) int {
	for a != "" || b != "" {
		var partA, partB string
		partA, a, _ = strings.Cut(a, ".")
		partB, b, _ = strings.Cut(b, ".")
		x, _ := strconv.Atoi(partA)
		y, _ := strconv.Atoi(partB)
		if x != y {
			return cmp.Compare(x, y)
		}
	}
	return 0
}

// MinimalTargets returns the fewest targets whose wheels run on all the given interpreters.
func MinimalTargets(pythons []Target) (targets []Target) {
	for _, p := range pythons {
		kind, libc := SplitPlatform(p.Platform)
		i := slices.IndexFunc(targets, func(t Target) bool {
			targetKind, _ := SplitPlatform(t.Platform)
			return targetKind == kind && t.Release() == p.Release()
		})
		if i < 0 {
			targets = append(targets, Target{Python: p.Python, FreeThreaded: p.FreeThreaded, Platform: p.Platform})
			continue
		}
		if _, targetLibc := SplitPlatform(targets[i].Platform); CompareVersions(libc, targetLibc) < 0 {
			targets[i].Platform = p.Platform
		}
		if CompareVersions(p.Python, targets[i].Python) < 0 {
			targets[i].Python = p.Python
		}
	}
	slices.SortFunc(targets, func(a, b Target) int {
		return cmp.Or(strings.Compare(a.suffix(), b.suffix()), strings.Compare(a.Platform, b.Platform), CompareVersions(a.Python, b.Python))
	})
	return targets
}

// WheelABI returns the ABI tag in a wheel's file name, such as none, abi3 or cp314t.
func WheelABI(file string) string {
	parts := strings.Split(file, "-")
	return parts[max(len(parts)-2, 0)]
}
