// Package version knows which release this program is, and from which commit it was built.
package version

import (
	"regexp"
	"runtime/debug"
)

// Release is the version that this source tree is, or leads to. pyproject.toml repeats it, and the release command compares the two.
const Release = "0.1.0"

// commit can be given when the program is built without Go's stamp of the version control system:
// go build -buildvcs=false -ldflags "-X github.com/coflux-mesh/coflux/cmd/internal/version.commit=$(git rev-parse HEAD)".
var commit string

// String is the release and the commit that this program was built from, such as 0.1.0+5e4fd66b4c. It ends with
// .modified if the source had changes that were not committed.
func String() string {
	info, _ := debug.ReadBuildInfo()
	return versionOf(commit, info)
}

// pseudo ends the version of a module that was fetched at a commit without a tag.
var pseudo = regexp.MustCompile(`-([0-9a-f]{12})$`)

func versionOf(revision string, info *debug.BuildInfo) string {
	modified := ""
	if info != nil && revision == "" {
		if m := pseudo.FindStringSubmatch(info.Main.Version); m != nil {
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
