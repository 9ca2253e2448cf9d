package pyexec

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/coflux-mesh/coflux/node/text/bytesize"
	"github.com/coflux-mesh/coflux/pyexec/confine"
)

const (
	logInfo    = 2 // the levels of log_info and log_warning
	logWarning = 4

	maxListed  = 3      // max files listed in a log line
	maxScanned = 10_000 // max directory entries scanned

	// copiedAt is the modification time, in Unix seconds, of the unchanged files in a copy of the
	// project (sdk/coflux/_runtime/_filesystem/_project_copy.py).
	copiedAt = 946_684_800
)

// ignoredFiles matches the names of files and directories that programs create as a side effect.
var ignoredFiles = regexp.MustCompile(`^(\..*|__pycache__|.*\.(pyc|lock|pid)|catboost_info|dask-(scratch|worker)-space|spark-warehouse|metastore_db|(derby|cufile)\.log)$`)

// leftoverFiles are files that an execution has written to its working directory, which is removed
// when the execution ends.
type leftoverFiles struct {
	names     []string // the first few
	count     int
	size      int64
	truncated bool // the scan was truncated
}

// findLeftoverFiles finds the files in a working directory that are not in known, and adds them to
// known.
func findLeftoverFiles(dir string, known map[string]bool) (leftover leftoverFiles) {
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
		leftover.count++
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
func (l leftoverFiles) String() string {
	if l.count == 1 && !l.truncated {
		return fmt.Sprintf("%s (%s) was written to this execution's working directory, which is deleted when the execution ends. To keep the file, return coflux.asset(%q) or write to an absolute path.",
			l.names[0], bytesize.Format(float64(l.size)), l.names[0])
	}
	names, count := strings.Join(l.names, ", "), fmt.Sprint(l.count)
	if rest := l.count - len(l.names); rest > 0 {
		names += fmt.Sprintf(" and %d more", rest)
	}
	if l.truncated {
		count = "more than " + count
	}
	return fmt.Sprintf("%s files (%s) were written to this execution's working directory, which is deleted when the execution ends: %s. To keep files, return coflux.asset() or write to absolute paths.",
		count, bytesize.Format(float64(l.size)), names)
}

// recordFiles records files that have become part of an asset or came from one, so that they are
// not logged.
func (x *execution) recordFiles(createdAsset bool, paths ...string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.createdAssets = x.createdAssets || createdAsset
	for _, path := range paths {
		if !filepath.IsAbs(path) {
			path = filepath.Join(x.exec.work.path, path)
		}
		x.files[filepath.Clean(path)] = true
	}
}

// logLeftoverFiles logs the files that will be removed with the execution's working directory. If
// the execution has created assets, it logs at info level instead of warning, because the author
// knows how to keep files. x.mu must be held.
func (x *execution) logLeftoverFiles() {
	if x.exec == nil || x.killed.Load() {
		return
	}
	if x.exec.host != nil {
		if !x.done {
			x.exec.host.warnIfFilesAreLeft(x)
		}
		return
	}
	if x.workDirClean = x.exec.work.isCleanSince(x.startedAt); x.workDirClean {
		return
	}
	var leftover leftoverFiles
	_ = confine.AsOwner(x.exec.work.path, func() error {
		leftover = findLeftoverFiles(x.exec.work.path, x.files)
		return nil
	})
	if leftover.count == 0 {
		return
	}
	level, text := logWarning, leftover.String()
	if x.createdAssets {
		level = logInfo
	}
	x.host.Log(level, &text, nil)
}
