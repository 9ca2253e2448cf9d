package pyexec

import (
	"fmt"
	"path/filepath"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

// directories holds the directories of a pool's processes.
type directories struct {
	*common

	// These are safe for concurrent use.
	area   workdir.Area
	work   workdir.Pool
	temp   *workdir.TempDir // set by Start; temps creates directories in it
	temps  workdir.Pool
	writes workdir.WriteWatcher // for the directories of deployed code

	// seq numbers the directories of executors and snapshots. mu guards it.
	seq uint64
}

// clean removes the files that executors from an earlier boot left in the scratch directory.
func (ds *directories) clean() error {
	var stale []string
	for _, pattern := range []string{"x[0-9]*", "code", workdir.AreaName + "/*"} {
		found, _ := filepath.Glob(filepath.Join(ds.cfg.Scratch, pattern)) // the patterns are valid
		stale = append(stale, found...)
	}
	for _, dir := range stale {
		if err := confine.RemoveTree(dir); err != nil {
			return fmt.Errorf("cannot clean the scratch directory: %w", err)
		}
	}
	return nil
}
