package worker

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
	"github.com/coflux-mesh/coflux/pyexec/diskspace"
)

const (
	// diskInterval is how often a worker checks its free space, and expireInterval how often it
	// checks for old copies.
	diskInterval, expireInterval = 250 * time.Millisecond, 10 * time.Minute
	// diskReserve is the free space below which a worker with a large disk takes no work.
	diskReserve = 256 << 20
)

// diskSpace describes a file system, in bytes. Both are 0 if it reports no size.
type diskSpace struct{ free, total int64 }

func measureDisk(dir string) (diskSpace, error) {
	space, err := diskspace.Measure(dir)
	return diskSpace{space.Free, space.Total}, err
}

// stopAt returns the free space below which the disk is full. It stays so until resumeAt.
func (s diskSpace) stopAt() int64 { return min(s.total/10, diskReserve) }

func (s diskSpace) resumeAt() int64 { return s.stopAt() * 3 / 2 }

// explainFullDisk adds the likely cause to an error at startup, if the disk is full.
func explainFullDisk(cause error) error {
	if space, err := measureDisk(os.TempDir()); err == nil && space.free < space.stopAt() {
		return fmt.Errorf(
			"%w (%s has only %s free: free some space, or set TMPDIR)",
			cause,
			os.TempDir(),
			bytesize.Format(float64(space.free)),
		)
	}
	return cause
}

// checkDisk makes room, and stops or resumes taking work.
func (w *Worker) checkDisk() {
	w.diskMu.Lock()
	defer w.diskMu.Unlock()
	w.cache.trim()
	space, err := w.cache.measure()
	if err != nil {
		return // a write will report it
	}
	dir, wasFull := filepath.Dir(w.temp.Path), w.isDiskFull
	w.isDiskFull = space.free < space.stopAt() || wasFull && space.free < space.resumeAt()
	switch {
	case w.isDiskFull:
		if !wasFull {
			w.log.Warn(
				"the disk is full, so this worker takes no work: free some space, or restart it with another TMPDIR",
				"directory", dir,
				"free", bytesize.Format(float64(space.free)),
				"needed", bytesize.Format(float64(space.resumeAt())),
			)
		}
		w.agent.SetFullDisk(&state.FullDisk{Directory: dir, Needed: space.resumeAt(), InUse: space.free+w.cache.bytesInUse() >= space.stopAt()})
	case wasFull:
		w.log.Info(
			"the disk has room again, so this worker takes work",
			"directory", dir,
			"free", bytesize.Format(float64(space.free)),
		)
		if w.agent.SetFullDisk(nil); w.deployed != nil {
			w.deployed.Retry()
		}
	}
}
