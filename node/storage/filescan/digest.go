package filescan

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/s3"
)

const (
	// For a file larger than maxFullHashBytes, only a sample of blocks is hashed, unless the
	// trigger has identity="content".
	maxFullHashBytes, sampleBlocks, blockSize = 256 << 20, 64, 1 << 20
	// A poll starts no new hashes after hashTimeLimit, or after backfillTimeLimit for files that
	// have already been processed.
	hashTimeLimit, backfillTimeLimit = 10 * time.Second, time.Second
)

var (
	errHashTimeout = errors.New("this poll ran out of time to read files")
	errChanged     = errors.New("the file has changed since it was listed")
)

// digest identifies the content of a file. The zero value means unknown.
type digest [12]byte

// The first byte of a digest identifies how it was computed.
const (
	fullDigest = 1 + iota
	sampledDigest
)

func (d digest) known() bool { return d[0] != 0 }

func newDigest(method byte, sum []byte) (d digest) {
	d[0] = method
	copy(d[1:], sum)
	return d
}

// hasher computes the digests for one poll.
type hasher struct {
	source  *state.Source
	open    func(path string) (*os.File, error)
	started time.Time
}

func (h *hasher) method(f File) byte {
	if f.Size > maxFullHashBytes && !h.source.ByContent && !s3.IsURL(f.Path) {
		return sampledDigest
	}
	return fullDigest
}

// digest hashes a file, unless the poll has already been reading files for longer than limit.
func (h *hasher) digest(f File, limit time.Duration) (digest, error) {
	sum, method := sha256.New(), h.method(f)
	fmt.Fprintln(sum, f.Size, f.ETag)
	switch {
	case f.ETag != "":
		return newDigest(method, sum.Sum(nil)), nil
	case s3.IsURL(f.Path):
		return digest{}, errors.New("the server returned no ETag for the object")
	case h.started.IsZero():
		h.started = time.Now()
	case time.Since(h.started) > limit:
		return digest{}, errHashTimeout
	}
	file, err := h.open(f.Path)
	if errors.Is(err, os.ErrNotExist) {
		return digest{}, errChanged
	}
	if err != nil {
		return digest{}, err
	}
	defer file.Close()
	if method == fullDigest {
		_, err = io.Copy(sum, io.LimitReader(file, f.Size))
	}
	for i := int64(0); method == sampledDigest && i < sampleBlocks && err == nil; i++ {
		_, err = io.Copy(sum, io.NewSectionReader(file, (f.Size-blockSize)*i/(sampleBlocks-1), blockSize))
	}
	if err != nil {
		return digest{}, err
	}
	if !f.Unchanged(file) {
		return digest{}, errChanged
	}
	return newDigest(method, sum.Sum(nil)), nil
}
