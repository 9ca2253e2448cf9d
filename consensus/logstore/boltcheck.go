package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"syscall"
)

// checkBolt validates the pages of a bbolt file before bbolt reads them. On open, bbolt checks its
// tree on a separate goroutine, where a damaged page crashes the process with a stack trace, and it
// reads a page with a damaged entry count as if the remaining entries had never existed. Pages have
// no checksum, but they are written without gaps: header, elements, then the key and value of each
// element in order. A damaged count, position or size is therefore detectable.
//
//	page     id u64 | flags u16 | count u16 | overflow u32
//	branch   pos u32 | ksize u32 | page u64                    per element; pos counts from the element
//	leaf     flags u32 | pos u32 | ksize u32 | vsize u32       per element; flags 1 = the value is a bucket
//	bucket   root u64 | sequence u64 | page, when root is 0
//	meta     magic u32 | version u32 | page size u32 | flags u32 | root u64 | sequence u64 | freelist u64 | end u64 |
//	         transaction u64 | fnv64a of the preceding fields u64
//
// Both meta pages must be valid: if the newer one is damaged, bbolt falls back to the older one and
// loses the last commit.
func checkBolt(file string) error {
	raw, err := mapFile(file)
	if err != nil {
		return err
	}
	defer syscall.Munmap(raw)
	c := &boltCheck{raw: raw, seen: map[uint64]bool{}}
	root, err := c.checkMetaPages()
	if err == nil {
		err = c.checkPage(root, nil, nil)
	}
	if err != nil {
		return &DamageError{File: file, Reason: "its pages are inconsistent", Err: err}
	}
	return nil
}

// mapFile memory-maps a file read-only.
func mapFile(file string) ([]byte, error) {
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &DamageError{File: file, Reason: "it is missing"}
	}
	if err != nil {
		return nil, fmt.Errorf("open the log: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("stat the log %s: %w", file, err)
	}
	if info.Size() == 0 {
		return nil, &DamageError{File: file, Reason: "it is empty"}
	}
	raw, err := syscall.Mmap(int(f.Fd()), 0, int(info.Size()), syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map the log %s: %w", file, err)
	}
	return raw, nil
}

const (
	boltMagic      = 0xED0CDAED
	boltHeader     = 16
	boltElement    = 16
	boltBranch     = 0x01
	boltLeaf       = 0x02
	boltBucketLeaf = 0x01
)

type boltCheck struct {
	raw      []byte
	pageSize uint64 // page size
	end      uint64 // the first page that was never used
	seen     map[uint64]bool
}

var littleEndian = binary.LittleEndian

// checkMetaPages verifies both meta pages and returns the root of the newer one.
func (c *boltCheck) checkMetaPages() (root uint64, err error) {
	if len(c.raw) < boltHeader+64 {
		return 0, errors.New("the file is truncated within its first page")
	}
	c.pageSize = uint64(littleEndian.Uint32(c.raw[boltHeader+8:]))
	if c.pageSize < 512 || c.pageSize > 1<<20 || uint64(len(c.raw)) < 2*c.pageSize {
		return 0, fmt.Errorf("the first meta page specifies a page size of %d bytes", c.pageSize)
	}
	newest := uint64(0)
	for i := range uint64(2) {
		m := c.raw[i*c.pageSize+boltHeader:]
		sum := fnv.New64a()
		sum.Write(m[:56])
		if littleEndian.Uint32(m) != boltMagic || littleEndian.Uint64(m[56:]) != sum.Sum64() {
			return 0, fmt.Errorf("meta page %d does not match its checksum", i)
		}
		if tx := littleEndian.Uint64(m[48:]); tx >= newest {
			newest, root, c.end = tx, littleEndian.Uint64(m[16:]), littleEndian.Uint64(m[40:])
		}
	}
	if c.end > uint64(len(c.raw))/c.pageSize {
		return 0, fmt.Errorf("the file has %d bytes, too few for %d pages of %d bytes", len(c.raw), c.end, c.pageSize)
	}
	return root, nil
}

// checkPage verifies a page and its descendants. Keys must be in [low, high).
func (c *boltCheck) checkPage(id uint64, low, high []byte) error {
	if id < 2 || id >= c.end || c.seen[id] {
		return fmt.Errorf("page %d is out of bounds or used twice", id)
	}
	c.seen[id] = true
	p := c.raw[id*c.pageSize:]
	pages := 1 + uint64(littleEndian.Uint32(p[12:]))
	if littleEndian.Uint64(p) != id || pages > c.end-id {
		return fmt.Errorf("page %d has ID %d in its header and is %d pages long", id, littleEndian.Uint64(p), pages)
	}
	for i := uint64(1); i < pages; i++ {
		c.seen[id+i] = true
	}
	if err := c.checkElements(p[:pages*c.pageSize], low, high); err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	return nil
}

func (c *boltCheck) checkElements(p []byte, low, high []byte) error {
	count := int(littleEndian.Uint16(p[10:]))
	next := boltHeader + count*boltElement
	if next > len(p) {
		return fmt.Errorf("%d elements do not fit", count)
	}
	flags := littleEndian.Uint16(p[8:])
	if flags != boltBranch && flags != boltLeaf {
		return fmt.Errorf("unknown page type %x", flags)
	}
	keys, values := make([][]byte, count), make([][]byte, count)
	for i := range count {
		offset := boltHeader + i*boltElement
		e := p[offset:]
		pos, ksize, vsize := littleEndian.Uint32(e), littleEndian.Uint32(e[4:]), uint32(0)
		if flags == boltLeaf {
			pos, ksize, vsize = littleEndian.Uint32(e[4:]), littleEndian.Uint32(e[8:]), littleEndian.Uint32(e[12:])
		}
		if uint64(offset)+uint64(pos) != uint64(next) || uint64(next)+uint64(ksize)+uint64(vsize) > uint64(len(p)) {
			return fmt.Errorf("element %d of %d does not start where the previous one ends", i, count)
		}
		keys[i] = p[next : next+int(ksize)]
		values[i] = p[next+int(ksize) : next+int(ksize+vsize)]
		next += int(ksize + vsize)
		if (i > 0 && bytes.Compare(keys[i], keys[i-1]) <= 0) || (i == 0 && low != nil && bytes.Compare(keys[i], low) < 0) || (high != nil && bytes.Compare(keys[i], high) >= 0) {
			return fmt.Errorf("key %d is out of order", i)
		}
	}
	return c.checkChildren(p, flags, keys, values, high)
}

func (c *boltCheck) checkChildren(p []byte, flags uint16, keys, values [][]byte, high []byte) error {
	for i := range keys {
		e := p[boltHeader+i*boltElement:]
		var err error
		switch {
		case flags == boltBranch:
			end := high
			if i+1 < len(keys) {
				end = keys[i+1]
			}
			err = c.checkPage(littleEndian.Uint64(e[8:]), keys[i], end)
		case littleEndian.Uint32(e)&boltBucketLeaf == 0:
		case len(values[i]) < 16:
			err = errors.New("a bucket is too short")
		case littleEndian.Uint64(values[i]) != 0:
			err = c.checkPage(littleEndian.Uint64(values[i]), nil, nil)
		case len(values[i]) < 16+boltHeader:
			err = errors.New("an inline bucket is too short")
		default:
			err = c.checkElements(values[i][16:], nil, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
