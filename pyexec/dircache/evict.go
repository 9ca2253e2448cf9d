package dircache

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

const (
	// maxBytes limits the size of the cache, and maxUnused how long it keeps an unused entry.
	maxBytes  = 20 << 30
	maxUnused = 30 * 24 * time.Hour
	// inUsePeriod is how long after its last use a file may still be read or written. It is not evicted
	// until then, even above the limit. This also allows for clock skew.
	inUsePeriod = time.Hour
)

const entrySuffix, claimSuffix, partialInfix = ".zip", ".claim", ".part"

// ownFile matches the only files that are ever removed. The directory may have others.
var ownFile = regexp.MustCompile(`^coflux-[a-z]+-[0-9a-f]{32}\.zip(\.claim|\.part\d+)?$`)

// makeRoom evicts entries for a new one. The cache takes at most half of the space that is available
// to it, because the worker's own files may be on the same disk.
func (c *Cache) makeRoom(size int64) error {
	used := c.evict(c.limit - size)
	free, known := freeSpace(c.dir)
	if room := (free+used)/2 - size; known && used > room && (room < 0 || c.evict(room) > room) {
		return fmt.Errorf(
			"an entry of %s would leave too little of the %s that are free: free some space, or use another directory",
			bytesize.Format(float64(size)),
			bytesize.Format(float64(free)),
		)
	}
	return nil
}

// evict removes the leftovers of killed processes, old entries, and the least recently used ones
// above a total size. It returns the size that remains.
func (c *Cache) evict(limit int64) (used int64) {
	entries, _ := os.ReadDir(c.dir) // a read or write reports the problem
	var files []fs.FileInfo
	for _, e := range entries {
		if !ownFile.MatchString(e.Name()) {
			continue
		}
		if info, err := e.Info(); err == nil {
			files, used = append(files, info), used+info.Size()
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	removeIf := func(isVictim func(fs.FileInfo) bool) {
		files = slices.DeleteFunc(files, func(f fs.FileInfo) bool {
			if time.Since(f.ModTime()) < inUsePeriod || !isVictim(f) {
				return false
			}
			if err := os.Remove(filepath.Join(c.dir, f.Name())); err == nil || os.IsNotExist(err) {
				used -= f.Size()
			}
			return true
		})
	}
	removeIf(func(f fs.FileInfo) bool {
		return !strings.HasSuffix(f.Name(), entrySuffix) || time.Since(f.ModTime()) > maxUnused
	})
	removeIf(func(fs.FileInfo) bool { return used > limit })
	return used
}
