package blob

import (
	"io/fs"
	"maps"
	"os"
	"sync"
	"time"
)

const (
	// minVerifyCacheSize is the minimum size of a blob whose verification Path caches.
	minVerifyCacheSize = 1 << 20
	// verifyCacheTTL is how long Path trusts a file that has not been modified.
	verifyCacheTTL = time.Minute
)

// verifiedFiles caches the large blobs that Path has verified recently. Without it, every call that
// shares a large array would hash the whole blob.
type verifiedFiles struct {
	mu    sync.Mutex
	files map[string]verifiedFile // by key
}

type verifiedFile struct {
	info fs.FileInfo
	at   time.Time
}

// has reports whether the blob's file was verified recently, and is unchanged.
func (v *verifiedFiles) has(key string, info fs.FileInfo) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	f, ok := v.files[key]
	return ok && time.Since(f.at) < verifyCacheTTL && os.SameFile(f.info, info) &&
		f.info.Size() == info.Size() && f.info.ModTime().Equal(info.ModTime())
}

// add records a verified file. info must be from before the verification.
func (v *verifiedFiles) add(key string, info fs.FileInfo) {
	if info.Size() < minVerifyCacheSize {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.files == nil {
		v.files = map[string]verifiedFile{}
	}
	maps.DeleteFunc(v.files, func(_ string, f verifiedFile) bool { return time.Since(f.at) >= verifyCacheTTL })
	v.files[key] = verifiedFile{info, time.Now()}
}
