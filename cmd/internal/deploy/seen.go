package deploy

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/jsonfile"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// SeenVersions holds the newest version of each deployment that this user has deployed or been
// warned about, keyed by workspace and name. A later version by another user may have changes that
// this user's files lack.
type SeenVersions struct {
	file     string // "" if the environment defines no location, which disables the warning
	Versions map[string]int
}

// Record saves a version. If it cannot be written, the only effect is a missing warning.
func (s SeenVersions) Record(workspace, name string, version int) {
	if key := workspace + "/" + name; s.file != "" && s.Versions[key] != version {
		s.Versions[key] = version
		_ = jsonfile.Write(s.file, s.Versions)
	}
}

// checkSuperseded returns an error if the current version of a deployment was deployed by another
// user, and is newer than the last version that this user has seen.
func (s SeenVersions) checkSuperseded(workspace, name string, d client.Deployment, now time.Time) error {
	seen := s.Versions[workspace+"/"+name]
	findVersion := func(number int) *client.DeploymentVersion {
		if i := slices.IndexFunc(d.Versions, func(v client.DeploymentVersion) bool { return v.Version == number }); i >= 0 {
			return &d.Versions[i]
		}
		return nil
	}
	lastSeen, current := findVersion(seen), findVersion(d.Version) // lastSeen is nil if it is too old to be retained
	if seen == 0 || seen >= d.Version || current == nil || current.CreatedBy == nil || lastSeen != nil && lastSeen.CreatedBy != nil && *lastSeen.CreatedBy == *current.CreatedBy {
		return nil
	}
	s.Record(workspace, name, d.Version)
	ago := human.FormatElapsed(now.Sub(time.UnixMilli(current.CreatedAt)))
	return clierr.WithHint(fmt.Errorf("%s deployed version %d of %s %s ago, after version %d, the last one that you saw. Nothing was changed", *current.CreatedBy, d.Version, name, ago, seen),
		"merge the changes, and repeat the command to deploy your version")
}

// LoadSeen reads the seen versions from a file. If file is "", nothing is persisted.
func LoadSeen(file string) SeenVersions {
	s := SeenVersions{file: file, Versions: map[string]int{}}
	if data, err := os.ReadFile(file); err == nil {
		_ = json.Unmarshal(data, &s.Versions) // a damaged file is overwritten
	}
	return s
}
