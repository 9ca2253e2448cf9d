package filescan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/storage/s3"
)

// Names that wildcards skip, in lowercase.
var (
	// systemDirectories are recycle bins, snapshots and work areas of file servers and programs.
	systemDirectories = []string{
		"#recycle", "#snapshot", "$recycle.bin", "@eadir", "@recently-snapshot", "@recycle", "__macosx", "_temporary", "dfsrprivate",
		"lost+found", "network trash folder", "recycler", "system volume information", "temporary items", "~snapshot",
	}
	systemFiles = []string{"desktop.ini", "ehthumbs.db", "icon\r", "thumbs.db"}
	// temporarySuffixes are the suffixes that programs append to file names while writing the
	// files, before they rename them.
	temporarySuffixes = []string{".part", ".partial", ".filepart", ".crdownload", ".opdownload", ".tmp", "._copying_", ".gstmp", ".!qb", "~"}
)

// skips reports whether a file or directory is excluded by default: it has a system or temporary
// name that the pattern does not name explicitly.
func (p Pattern) skips(name string, dir bool) bool {
	lower, last := strings.ToLower(name), strings.ToLower(p.parts[len(p.parts)-1])
	if dir {
		return slices.Contains(systemDirectories, lower) && !slices.Contains(p.parts, name)
	}
	return slices.Contains(systemFiles, lower) && last != lower || strings.HasPrefix(name, "~$") ||
		slices.ContainsFunc(temporarySuffixes, func(suffix string) bool {
			return strings.HasSuffix(lower, suffix) && !strings.HasSuffix(last, suffix)
		})
}

// isTemporary reports whether name is a temporary name that a file has while it is being written.
func isTemporary(name string) bool {
	lower := strings.ToLower(name)
	return slices.ContainsFunc(temporarySuffixes, func(suffix string) bool { return strings.HasSuffix(lower, suffix) })
}

// Exclusions are the patterns of exclude=.
type Exclusions []exclusion

type exclusion struct {
	parts []string
	// absolute patterns match whole paths. Others match at any depth below the trigger's directory.
	absolute bool
}

// ParseExclusions parses the patterns of exclude=.
func ParseExclusions(patterns []string) (all Exclusions, err error) {
	for _, pattern := range patterns {
		e := exclusion{absolute: strings.HasPrefix(pattern, "/") || s3.IsURL(pattern)}
		normalized := strings.TrimPrefix(strings.TrimPrefix(pattern, "./"), "*/") // "*/done/*" behaves as it does in fnmatch
		if normalized == "" || normalized == "/" {
			return nil, errors.New("exclude contains an empty pattern")
		}
		if rest, isDir := strings.CutSuffix(normalized, "/"); isDir {
			normalized = rest + "/*"
		} else if strings.HasSuffix(normalized, "**") {
			normalized += "/*"
		}
		if !e.absolute {
			normalized = "**/" + normalized
		}
		if e.parts, err = split(normalized); err != nil {
			return nil, fmt.Errorf("exclude=%q %w", pattern, err)
		}
		all = append(all, e)
	}
	return all, nil
}

// match reports whether the path folder+rest, or a directory above it, is excluded.
func (all Exclusions) match(folder, rest string) bool {
	return slices.ContainsFunc(all, func(e exclusion) bool {
		if e.absolute {
			return matchesPrefix(e.parts, strings.Split(folder+rest, "/"))
		}
		return matchesPrefix(e.parts, strings.Split(rest, "/"))
	})
}

// matchesPrefix reports whether the leading elements of a path match all parts of a pattern.
func matchesPrefix(parts, names []string) bool {
	switch {
	case len(parts) == 0 || len(names) == 0:
		return len(parts) == 0
	case parts[0] == "**":
		return matchesPrefix(parts[1:], names) || matchesPrefix(parts, names[1:])
	}
	return matchName(parts[0], names[0]) && matchesPrefix(parts[1:], names[1:])
}
