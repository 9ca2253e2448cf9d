package blob

import (
	"io"
	"io/fs"
	"syscall"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/coflux-mesh/coflux/node/internal/lrucache"
)

const (
	// verifyCacheTTL is how long a large blob's file is trusted if it has not been modified.
	verifyCacheTTL = time.Minute
	// maxHashedFiles is the number of files whose keys are cached.
	maxHashedFiles = 8192
)

// fileID identifies one version of a file. It omits the change time, which a new link also updates.
type fileID struct {
	device, inode  uint64
	size, modified int64
	// path is set for files outside the store. Once such a file is removed, a new one may get its
	// inode number within the resolution of the modification time.
	path string
}

func idOf(info fs.FileInfo, path string) fileID {
	st := info.Sys().(*syscall.Stat_t)
	return fileID{uint64(st.Dev), st.Ino, info.Size(), info.ModTime().UnixNano(), path}
}

// hashedFiles caches the keys of the large files that were hashed recently. Without it, every call
// that receives or passes on a large array would hash all of it.
type hashedFiles struct {
	files   lrucache.Cache[fileID, hashedFile]
	samples lrucache.Cache[uint64, struct{}] // of the stored files; see sample
}

type hashedFile struct {
	key string
	at  time.Time
}

func newHashedFiles() hashedFiles {
	files := lrucache.New[fileID, hashedFile](maxHashedFiles)
	samples := lrucache.New[uint64, struct{}](maxHashedFiles)
	return hashedFiles{files, samples}
}

// isVerified reports whether a blob's file was hashed recently, and is unchanged.
func (h hashedFiles) isVerified(key string, info fs.FileInfo) bool {
	f, ok := h.files.Get(idOf(info, ""))
	return ok && f.key == key && time.Since(f.at) < verifyCacheTTL
}

// addStored records a blob's file. info must describe the version that was hashed.
func (h hashedFiles) addStored(key string, f io.ReaderAt, info fs.FileInfo) {
	h.files.Add(idOf(info, ""), hashedFile{key, time.Now()})
	h.samples.Add(sample(f, info.Size()), struct{}{})
}

// isLikelyStored reports whether a large file resembles a stored one. It is only a hint to hash the
// file before writing anything.
func (h hashedFiles) isLikelyStored(f io.ReaderAt, size int64) bool {
	return h.samples.Contains(sample(f, size))
}

// sample hashes the size of a large file and a few evenly spaced parts.
func sample(f io.ReaderAt, size int64) uint64 {
	const parts, partSize = 8, 512
	b := make([]byte, parts*partSize)
	for i := range int64(parts) {
		_, _ = f.ReadAt(b[i*partSize:][:partSize], i*(size-partSize)/(parts-1)) // an error only spoils the hint
	}
	return xxhash.Sum64(b) + uint64(size)
}
