package worker

import (
	"container/list"
	"sync"

	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/hashicorp/go-hclog"
)

// cache decides which local copies of blobs a worker keeps. The mesh has its own copies.
type cache struct {
	local   *blob.Local
	measure func() (diskSpace, error)
	log     hclog.Logger
	trimMu  sync.Mutex // held during trim, so that it measures the effect of each eviction

	mu                       sync.Mutex // guards the fields below, and is held while a copy is removed
	copies                   map[string]*cachedCopy
	unused                   list.List // the keys of the copies without pins, least recently used first
	unusedBytes, pinnedBytes int64
}

type cachedCopy struct {
	size   int64 // on disk
	pins   int
	unused *list.Element // nil while it is pinned
}

func openCache(dir string, measure func() (diskSpace, error), log hclog.Logger) (c *cache, err error) {
	c = &cache{measure: measure, log: log, copies: map[string]*cachedCopy{}}
	c.local, err = blob.Open(dir, func(bool) error {
		c.trim() // a transfer can fill the disk between two periodic checks
		return nil
	})
	return c, err
}

// blockSize is the usual unit in which files take up space.
const blockSize = 4096

// add records a copy that was just written or read.
func (c *cache) add(key string) {
	c.update(key, func(entry *cachedCopy) { entry.size = (c.local.Size(key) + blockSize - 1) / blockSize * blockSize })
}

// pin keeps a copy, which need not exist yet, until unpin is called.
func (c *cache) pin(key string) { c.update(key, func(entry *cachedCopy) { entry.pins++ }) }

func (c *cache) unpin(key string) { c.update(key, func(entry *cachedCopy) { entry.pins-- }) }

func (c *cache) update(key string, change func(*cachedCopy)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.takeLocked(key)
	switch change(entry); {
	case entry.pins > 0:
		c.copies[key] = entry
		c.pinnedBytes += entry.size
	case entry.size > 0:
		c.copies[key], entry.unused = entry, c.unused.PushBack(key)
		c.unusedBytes += entry.size
	}
}

// takeLocked removes a copy from the accounts, and returns its entry or a new one.
func (c *cache) takeLocked(key string) *cachedCopy {
	entry := c.copies[key]
	switch delete(c.copies, key); {
	case entry == nil:
		return &cachedCopy{}
	case entry.unused == nil:
		c.pinnedBytes -= entry.size
	default:
		c.unused.Remove(entry.unused)
		c.unusedBytes -= entry.size
		entry.unused = nil
	}
	return entry
}

// bytesInUse returns the size of the pinned copies.
func (c *cache) bytesInUse() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pinnedBytes
}

// trim evicts unused copies until they take at most a third of the space that the worker can spare.
// The rest is for the files of executions, which it cannot foresee.
func (c *cache) trim() {
	c.trimMu.Lock()
	defer c.trimMu.Unlock()
	for key := c.nextVictim(); key != ""; key = c.nextVictim() {
		c.evict(key)
	}
}

// nextVictim returns the key of the copy to evict, or "" if there is enough space.
func (c *cache) nextVictim() string {
	space, err := c.measure()
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil || c.unused.Len() == 0 || 2*c.unusedBytes <= space.free-space.resumeAt() {
		return ""
	}
	return c.unused.Front().Value.(string)
}

// evict removes a copy, unless it is pinned or being uploaded. That upload adds it again.
func (c *cache) evict(key string) {
	c.mu.Lock()
	if entry := c.copies[key]; entry != nil && entry.pins > 0 {
		c.mu.Unlock()
		return
	}
	c.takeLocked(key)
	free, err := c.local.Evict(key)
	c.mu.Unlock() // the agent waits for it in unpin
	if free(); err != nil {
		c.log.Warn("cannot remove an unused copy of a value", "error", err)
	}
}

// expire evicts the copies that have been unused for the duration of a lease, so that deleted
// values do not stay on a large disk.
func (c *cache) expire() {
	for key, err := range c.local.Unleased() {
		if err != nil {
			c.log.Warn("cannot list the copies of values", "error", err)
			return
		}
		c.evict(key)
	}
}
