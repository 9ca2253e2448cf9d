package base

import (
	"context"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"golang.org/x/sync/semaphore"
)

const (
	// MaxReceivedBytes limits the total size of the request bodies that a node holds, and
	// MaxSenderBytes the part of one sender. The difference fits a body of the largest size.
	MaxReceivedBytes = 150 << 20
	MaxSenderBytes   = 100 << 20
	// smallBody is the size up to which a body is always received, as its headers are.
	smallBody = 64 << 10
	// parseTimeout is how long a body waits for the memory to parse it. It is shorter than the
	// client's timeout.
	parseTimeout = 10 * time.Second
	// smallMemory is the soft memory limit below which a node counts as small.
	smallMemory = 2 << 30
)

// Budget limits the memory that request bodies use. node/api/DESIGN.md explains how.
type Budget struct {
	lanes []lane // by ascending bodySize

	mu       sync.Mutex
	received int64
	bySender map[string]int64
}

// lane is the memory for parsing the bodies of up to bodySize bytes.
type lane struct {
	bodySize, capacity int64
	memory             *semaphore.Weighted
}

func newLane(bodySize, capacity int64) lane {
	return lane{bodySize, capacity, semaphore.NewWeighted(capacity)}
}

// NewBudget returns an unused Budget.
func NewBudget() *Budget {
	lanes := []lane{newLane(smallBody, 64<<20), newLane(MaxBody, 128<<20), newLane(MaxStateBody, 256<<20)}
	return &Budget{lanes: lanes, bySender: map[string]int64{}}
}

// Receive counts n bytes that have arrived from a sender, or returns a refusal. It never waits,
// because requests that each hold a part of their body would deadlock.
func (b *Budget) Receive(sender string, n int64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.received+n > MaxReceivedBytes || b.bySender[sender]+n > MaxSenderBytes {
		return budgetError()
	}
	b.received += n
	b.bySender[sender] += n
	return nil
}

// Release returns n bytes that Receive has counted.
func (b *Budget) Release(sender string, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.received -= n
	b.bySender[sender] -= n
	if b.bySender[sender] == 0 {
		delete(b.bySender, sender)
	}
}

// BeginParsing waits for the memory to parse a complete body, which is estimated at cost bytes. A
// body that needs more than its lane has is parsed alone. The caller must call end at least once.
func (b *Budget) BeginParsing(ctx context.Context, size, cost int64) (end func(), err error) {
	l := b.lanes[slices.IndexFunc(b.lanes, func(l lane) bool { return size <= l.bodySize })]
	cost = min(cost, l.capacity)
	if !l.memory.TryAcquire(cost) { // most requests need no timer
		ctx, cancel := context.WithTimeout(ctx, parseTimeout)
		defer cancel()
		if l.memory.Acquire(ctx, cost) != nil {
			return nil, budgetError()
		}
	}
	// The garbage of earlier bodies is otherwise collected only at the memory limit, and a small node
	// has too little beyond that for the allocations of such a body. Its heap is quick to collect.
	if size > MaxBody && cost == l.capacity && debug.SetMemoryLimit(-1) < smallMemory {
		runtime.GC()
	}
	return sync.OnceFunc(func() { l.memory.Release(cost) }), nil
}

// parseCost estimates the memory that it takes to decode, validate and store a part of a body. It
// depends more on the number of values than on their size: each becomes a struct, or an error.
func parseCost(data []byte) int64 {
	const perByte = 16
	const perValue = 200
	cost := perByte * int64(len(data))
	for _, c := range data {
		if c == ',' || c == '[' || c == '{' {
			cost += perValue
		}
	}
	return cost
}

func budgetError() *apitype.Error {
	return &apitype.Error{
		Code:    core.CodeOverloaded,
		Message: "this node has reached its memory limit for request bodies",
		Hint:    "retry the request in a second, send fewer large requests at once, or use another node",
	}
}
