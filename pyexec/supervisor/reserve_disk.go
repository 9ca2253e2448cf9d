package supervisor

import (
	"fmt"
	"os"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// This file kills an executor that is filling the node's disk. Its files stay.

const (
	// diskMargin is how far above the reserve a writer is killed, so that the node still accepts runs.
	diskMargin = 32 << 20
	// minDiskUse is the least that an executor must have added to be killed.
	minDiskUse = 16 << 20
	// diskStep is by how much the free space must shrink before the writers are sampled again.
	diskStep = 1 << 20
	// watchFactor is the multiple of the threshold below which writers are sampled.
	watchFactor = 3
	// fastestWrite is the assumed growth of files, in bytes per millisecond.
	fastestWrite = 4 << 20
)

// diskGuard attributes the loss of free space to executors. Sizes are in bytes.
type diskGuard struct {
	*server
	free    int64 // at the last sample, or more if space has been freed since
	writers map[uint64]*diskWriter
}

// diskWriter is what the samples have shown of one executor.
type diskWriter struct {
	fileSample
	added  int64 // since its first sample
	recent int64 // since its previous sample
	// ceiling is the free space that there was without it. It bounds added, which misses deletions.
	ceiling int64
}

// fileSample describes the files that processes have open for writing on one file system.
type fileSample struct {
	sizes   map[uint64]int64 // by inode
	written int64            // by the processes, to anything
}

func (g *diskGuard) check() (next time.Duration) {
	var fs unix.Statfs_t
	var dir unix.Stat_t
	if unix.Statfs(g.Reserves.Dir, &fs) != nil || unix.Stat(g.Reserves.Dir, &dir) != nil {
		return longestReservePoll
	}
	free, threshold := int64(fs.Bavail)*int64(fs.Bsize), g.Reserves.Disk+diskMargin
	next = time.Duration((free-threshold)/fastestWrite) * time.Millisecond
	lost := g.free - free
	if g.free = max(g.free, free); free > watchFactor*threshold {
		g.free, g.writers = free, nil
		return next
	}
	if lost < diskStep {
		return max(next, time.Duration(min(free, diskMargin)/fastestWrite)*time.Millisecond)
	}
	g.free = free
	meters, writers := g.busyMeters(), map[uint64]*diskWriter{}
	for id, m := range meters {
		writers[id] = g.writers[id].update(sampleFiles(m.liveTree(), uint64(dir.Dev)), free)
	}
	g.writers = writers
	if id, ok := findFiller(writers, lost, free, threshold); ok {
		text := fmt.Sprintf("out of disk space: it had written at least %d MiB to the node's disk, which has %d MiB left and reserves %d MiB (--disk-reserve). Files outside its working and temporary directories are still there",
			writers[id].added>>20, free>>20, g.Reserves.Disk>>20)
		g.killFor(id, meters[id], Shortage{confine.ResourceDisk, text})
	}
	return next
}

// update returns the writer after another sample. w is nil before the first.
func (w *diskWriter) update(s fileSample, free int64) *diskWriter {
	if w == nil {
		size := int64(0)
		for _, n := range s.sizes {
			size += n
		}
		added := min(size, s.written)
		return &diskWriter{fileSample: s, added: added, ceiling: free + added}
	}
	recent, hasNewFile := int64(0), false
	for inode, size := range s.sizes {
		if earlier, ok := w.sizes[inode]; ok {
			recent += max(size-earlier, 0)
		} else {
			hasNewFile = true
		}
	}
	if hasNewFile { // it may have written and closed any number of others
		recent = max(recent, s.written-w.written)
	}
	ceiling := max(w.ceiling, free)
	return &diskWriter{fileSample: s, added: min(w.added+recent, ceiling-free), recent: recent, ceiling: ceiling}
}

// findFiller returns the writer to kill, if the writers explain the space that was lost since the last
// sample. One that began below the threshold may use half of what it found.
func findFiller(writers map[uint64]*diskWriter, lost, free, threshold int64) (victim uint64, ok bool) {
	explained, most := int64(0), int64(0)
	for id, w := range writers {
		explained += w.recent
		isCause := free+w.added >= threshold || w.added >= free
		if isCause && w.added >= minDiskUse && w.recent > most {
			victim, most = id, w.recent
		}
	}
	isSignificant := most*int64(len(writers)) >= explained
	return victim, free < threshold && most > 0 && isSignificant && 2*explained >= lost
}

// sampleFiles reads the open files of processes on a device.
func sampleFiles(pids []int, device uint64) fileSample {
	s := fileSample{sizes: map[uint64]int64{}}
	for _, pid := range pids {
		dir := procDir(pid)
		_ = confine.AsOwner(dir+"fd", func() error { // a process that cannot be read counts as zero
			s.written += confine.ReadStats(dir + "io")["wchar"]
			fds, _ := os.ReadDir(dir + "fd")
			for _, fd := range fds {
				if file, ok := writableFile(dir + "fd/" + fd.Name()); ok && unix.Mkdev(file.Dev_major, file.Dev_minor) == device {
					s.sizes[file.Ino] = int64(file.Blocks) * 512
				}
			}
			return nil
		})
	}
	return s
}

// writableFile describes the regular file behind a link in /proc, if it is open for writing. It does
// not contact the server of a network file system.
func writableFile(link string) (file unix.Statx_t, ok bool) {
	var mode unix.Stat_t
	if unix.Lstat(link, &mode) != nil || mode.Mode&unix.S_IWUSR == 0 {
		return file, false
	}
	err := unix.Statx(unix.AT_FDCWD, link, unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE|unix.STATX_INO|unix.STATX_BLOCKS, &file)
	return file, err == nil && file.Mode&unix.S_IFMT == unix.S_IFREG
}
