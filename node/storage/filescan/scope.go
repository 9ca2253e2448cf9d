package filescan

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/s3"
)

// scope is what a trigger watched at its latest poll.
type scope struct {
	Patterns []string `json:"patterns"`
	Exclude  []string `json:"exclude,omitempty"`
	// Since is the log time of the trigger's first poll, or 0 in state written by version 0.1.0.
	Since int64 `json:"since"`
}

// newlyMatched returns a function that reports whether a file is older than the trigger, and
// matches only because the patterns have changed. It returns nil if the patterns have not changed.
func (old scope) newlyMatched(s *state.Source) func(File) bool {
	if old.Since == 0 || slices.Equal(old.Patterns, s.What) && slices.Equal(old.Exclude, s.Exclude) {
		return nil
	}
	var patterns []Pattern
	for _, text := range old.Patterns {
		if p, err := Parse(text); err == nil {
			patterns = append(patterns, p)
		}
	}
	exclusions, _ := ParseExclusions(old.Exclude) // they were valid at that poll
	return func(f File) bool {
		return f.Modified < old.Since && !slices.ContainsFunc(patterns, func(p Pattern) bool {
			return p.covers(f.Path) && !exclusions.match(p.Folder, f.Path[len(p.Folder):])
		})
	}
}

// predatesUpgrade reports whether this is the first poll after the upgrade from version 0.1.0, and
// the file existed at the time of the upgrade. For a paused trigger, that poll may come long after
// the upgrade.
func (m *State) predatesUpgrade(f File) bool {
	return m.scope.Since == 0 && len(m.loadedParts) > 0 && (m.UpgradedAt == 0 || f.ChangeTime/1e6 < m.UpgradedAt)
}

// missedBeforeUpgrade reports whether version 0.1.0 would never have started a run for a file:
// its marker is in a parent directory, its pattern is the literal name of a directory in S3, or its
// pattern contains a literal name with brackets. Such files may be years old.
func (m *State) missedBeforeUpgrade(l *Listing, f File) bool {
	if !m.predatesUpgrade(f) {
		return false
	}
	if marker, ok := l.nearestMarker(f); ok && isTreeMarker(l.source.Marker) && directory(marker.Path) != directory(f.Path) && marker.Modified >= f.Modified {
		return m.predatesUpgrade(marker)
	}
	return slices.ContainsFunc(l.source.What, func(text string) bool {
		literal, _, _ := strings.Cut(text, "*")
		return s3.IsURL(text) && directory(f.Path) == text+"/" || strings.Contains(literal, "[") && strings.HasPrefix(f.Path, literal)
	})
}
