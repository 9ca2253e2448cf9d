package workdir

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

// ListFiles names the first few files, for a message.
func ListFiles(names []string) string {
	if len(names) > maxListed {
		return strings.Join(names[:maxListed], ", ") + " and other files"
	}
	return strings.Join(names, ", ")
}

const (
	maxListed  = 3      // max files listed in a log line
	maxScanned = 10_000 // max directory entries scanned

	// copiedAt is the modification time, in Unix seconds, of the unchanged files in a copy of the
	// project (sdk/coflux/_runtime/_filesystem/_project_copy.py).
	copiedAt = 946_684_800
)

// ignoredFiles matches the names of files and directories that programs create as a side effect.
var ignoredFiles = regexp.MustCompile(`^(\..*|__pycache__|.*\.(pyc|lock|pid)|catboost_info|dask-(scratch|worker)-space|spark-warehouse|metastore_db|(derby|cufile)\.log)$`)

// Leftovers are files that an execution has written to its working directory, which is removed
// when the execution ends.
type Leftovers struct {
	names     []string // the first few
	Count     int
	size      int64
	truncated bool // the scan was truncated
}

// FindLeftovers finds the files in a working directory that are not in known, and adds them to
// known.
func FindLeftovers(dir string, known map[string]bool) (leftover Leftovers) {
	scanned := 0
	filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if scanned++; scanned > maxScanned {
			leftover.truncated = true
			return filepath.SkipAll
		}
		switch {
		case err != nil || path == dir: // skip unreadable files
			return nil
		case ignoredFiles.MatchString(e.Name()):
			if e.IsDir() {
				return filepath.SkipDir
			}
			return nil
		case !e.Type().IsRegular() || known[path]:
			return nil
		}
		info, err := e.Info()
		if err != nil {
			return nil
		}
		if info.ModTime().Unix() == copiedAt {
			scanned--
			return nil
		}
		known[path] = true
		leftover.Count++
		leftover.size += info.Size()
		if len(leftover.names) < maxListed {
			name, _ := filepath.Rel(dir, path) // path is inside dir
			leftover.names = append(leftover.names, strings.ToValidUTF8(name, "\uFFFD"))
		}
		return nil
	})
	return leftover
}

// String returns a warning that the files will be deleted, with advice on how to keep them.
func (l Leftovers) String() string {
	if l.Count == 1 && !l.truncated {
		return fmt.Sprintf("%s (%s) was written to this execution's working directory, which is deleted when the execution ends. To keep the file, return coflux.asset(%q) or write to an absolute path.",
			l.names[0], bytesize.Format(float64(l.size)), l.names[0])
	}
	names, count := strings.Join(l.names, ", "), fmt.Sprint(l.Count)
	if rest := l.Count - len(l.names); rest > 0 {
		names += fmt.Sprintf(" and %d more", rest)
	}
	if l.truncated {
		count = "more than " + count
	}
	return fmt.Sprintf("%s files (%s) were written to this execution's working directory, which is deleted when the execution ends: %s. To keep files, return coflux.asset() or write to absolute paths.",
		count, bytesize.Format(float64(l.size)), names)
}
