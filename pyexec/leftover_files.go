package pyexec

import (
	"path/filepath"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

const (
	logInfo    = 2 // the levels of log_info and log_warning
	logWarning = 4
)

// recordFiles records files that have become part of an asset or came from one, so that they are
// not logged.
func (x *execution) recordFiles(createdAsset bool, paths ...string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.createdAssets = x.createdAssets || createdAsset
	for _, path := range paths {
		if !filepath.IsAbs(path) {
			path = filepath.Join(x.exec.work.Path, path)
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
	if x.workDirClean = x.exec.work.IsCleanSince(x.startedAt); x.workDirClean {
		return
	}
	var leftover workdir.Leftovers
	_ = confine.AsOwner(x.exec.work.Path, func() error {
		leftover = workdir.FindLeftovers(x.exec.work.Path, x.files)
		return nil
	})
	if leftover.Count == 0 {
		return
	}
	level, text := logWarning, leftover.String()
	if x.createdAssets {
		level = logInfo
	}
	x.host.Log(level, &text, nil)
}
