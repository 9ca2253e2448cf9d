// Package version reports the release of this program and the commit it was built from.
package version

import (
	"regexp"
	"runtime/debug"
)

// Release is the current or upcoming version of this source tree. pyproject.toml repeats it, and
// the release command checks that the two match.
const Release = "0.8.0-dev"

// commit can be set at link time when the program is built without Go's VCS stamping:
// go build -buildvcs=false -ldflags "-X
// github.com/coflux-mesh/coflux/cmd/internal/version.commit=$(git rev-parse HEAD)".
var commit string

// String returns the release and the commit that this program was built from, such as
// 0.3.0+5e4fd66b4c. It ends with .modified if the source had uncommitted changes.
func String() string {
	info, _ := debug.ReadBuildInfo()
	return formatVersion(commit, info)
}

// pseudoVersionCommit matches the commit at the end of a pseudo-version, the version of a module
// fetched at an untagged commit.
var pseudoVersionCommit = regexp.MustCompile(`-([0-9a-f]{12})$`)

func formatVersion(revision string, info *debug.BuildInfo) string {
	modified := ""
	if info != nil && revision == "" {
		if m := pseudoVersionCommit.FindStringSubmatch(info.Main.Version); m != nil {
			revision = m[1]
		}
		for _, s := range info.Settings {
			switch {
			case s.Key == "vcs.revision":
				revision = s.Value
			case s.Key == "vcs.modified" && s.Value == "true":
				modified = ".modified"
			}
		}
	}
	if revision == "" {
		return Release
	}
	return Release + "+" + revision[:min(len(revision), 10)] + modified
}
