// Package environment makes the Python environments of deployments: the client chooses the wheels, and each node installs them without a network.
package environment

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Spec says of which wheels an environment is made. It is stored with the deployment.
type Spec struct {
	From string `json:"from"` // the file that names the packages, as uv.lock
	Lock string `json:"lock"` // the SHA-256 of what it says
	// Blobs are the keys of all wheels, Names their file names.
	Blobs []string `json:"blobs"`
	Names []string `json:"names"`
	// Targets are the kinds of nodes that it is for.
	Targets []Target `json:"targets"`
	// Excluded are the releases of Python on other nodes that the project's requires-python leaves out, as 3.10.
	Excluded []string `json:"excluded,omitempty"`
}

// Target is a kind of nodes, with what they install.
type Target struct {
	Python   string `json:"python"`   // the lowest version of its release, as 3.11.2
	Platform string `json:"platform"` // machine and oldest C library, as "x86_64 glibc 2.36"
	Tool     int    `json:"tool"`     // the place in Blobs of uv, which installs the others
	Wheels   []int  `json:"wheels"`   // the places of the others
}

// String names a kind of nodes for people.
func (t Target) String() string { return "Python " + release(t.Python) + " on " + t.Platform }

// release is a version without what stands behind its second number.
func release(version string) string {
	parts := strings.SplitN(version, ".", 3)
	return strings.Join(parts[:min(2, len(parts))], ".")
}

// fits tells whether the wheels of a target run on a node. With an older C library or patch release, something would be missing.
func (t Target) fits(python, platform string) bool {
	own, ownLibrary := split(t.Platform)
	machine, library := split(platform)
	return own == machine && release(t.Python) == release(python) && compareVersions(library, ownLibrary) >= 0
}

// split parts a platform into the kind of system and the version of its C library.
func split(platform string) (kind, version string) {
	if parts := strings.Fields(platform); len(parts) == 3 {
		return parts[0] + " " + parts[1], parts[2]
	}
	return platform, ""
}

func compareVersions(a, b string) int {
	numbers := func(version string) (all []int) {
		for part := range strings.SplitSeq(version, ".") {
			n, _ := strconv.Atoi(part) // a part that is no number counts like none
			all = append(all, n)
		}
		return all
	}
	return slices.Compare(numbers(a), numbers(b))
}

// Kinds are the fewest targets for which wheels have to be chosen, so that they run on nodes with these versions of Python and platforms.
func Kinds(nodes []Target) (kinds []Target) {
	for _, n := range nodes {
		kind, library := split(n.Platform)
		i := slices.IndexFunc(kinds, func(t Target) bool {
			own, _ := split(t.Platform)
			return own == kind && release(t.Python) == release(n.Python)
		})
		if i < 0 {
			kinds = append(kinds, Target{Python: n.Python, Platform: n.Platform})
			continue
		}
		if _, own := split(kinds[i].Platform); compareVersions(library, own) < 0 {
			kinds[i].Platform = n.Platform
		}
		if compareVersions(n.Python, kinds[i].Python) < 0 {
			kinds[i].Python = n.Python
		}
	}
	slices.SortFunc(kinds, func(a, b Target) int {
		return cmp.Or(strings.Compare(a.Platform, b.Platform), compareVersions(a.Python, b.Python))
	})
	return kinds
}

// Covers tells whether the environment can be made on nodes of all these kinds, except for those that the project leaves out.
func (s Spec) Covers(nodes []Target) bool {
	some := false
	for _, n := range nodes {
		fits := s.Fits(n.Python, n.Platform)
		if some = some || fits; !fits && !slices.Contains(s.Excluded, release(n.Python)) {
			return false
		}
	}
	return some
}

// Fits tells whether the environment can be made on a node.
func (s Spec) Fits(python, platform string) bool {
	_, err := s.target(python, platform)
	return err == nil
}

// Packages is the largest number of packages that a node installs.
func (s Spec) Packages() (most int) {
	for _, t := range s.Targets {
		most = max(most, len(t.Wheels))
	}
	return most
}

// target finds what a node installs.
func (s Spec) target(python, platform string) (Target, error) {
	i := slices.IndexFunc(s.Targets, func(t Target) bool { return t.fits(python, platform) })
	if i < 0 && slices.Contains(s.Excluded, release(python)) {
		return Target{}, fmt.Errorf("requires-python of the project leaves out Python %s, which this node has", release(python))
	}
	if i < 0 {
		return Target{}, fmt.Errorf("the deployment has no packages for Python %s on %s: deploy it again while this node is up", release(python), platform)
	}
	t := s.Targets[i]
	for _, place := range append(slices.Clone(t.Wheels), t.Tool) {
		if place < 0 || place >= len(s.Blobs) || place >= len(s.Names) {
			return Target{}, fmt.Errorf("the environment is damaged: it has no wheel %d", place)
		}
	}
	return t, nil
}
