package year

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/retention"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"
)

const (
	minute = int64(60_000)
	hour   = 60 * minute
	day    = 24 * hour
	start  = 20_000 * day
)

// mesh is a leader without Raft. Its background jobs run only during maintain.
type mesh struct {
	*testing.T
	store     *state.Store
	blobs     *blob.Local
	retention *retention.Manager

	mu       sync.Mutex // serializes the decisions of the background jobs
	now      int64
	entropy  *rand.ChaCha8
	soft     query.Soft
	assigned []state.ExecutionID // not yet started
	// requests counts the decided requests, and largestEntry is in bytes. A sample resets both.
	requests, largestEntry int
}

func newMesh(t *testing.T, s scale) *mesh {
	blobs, err := blob.Open(t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	m := &mesh{T: t, store: state.New(), blobs: blobs, now: start, entropy: rand.NewChaCha8([32]byte{}),
		soft: query.Soft{Sessions: map[string]query.SoftSession{}}}
	ctx, boot := t.Context(), time.Now()
	reader := archive.NewReader(blobs, t.TempDir())
	index := runindex.New(reader)
	archiver := archive.NewArchiver(ctx, archive.Config{
		OpenFailures: index.OpenFailures,

		Reader: reader, State: m.store, DoIf: m.decideIf, Logger: hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: m}),
		Do: func(ctx context.Context, r core.Request) (core.Reply, error) {
			return m.decideIf(ctx, r, nil)
		},
		LogTime: func() int64 { m.mu.Lock(); defer m.mu.Unlock(); return m.now },
		Clock:   func() time.Duration { return time.Since(boot) },

		MaxCachedResults: 5 * s.jobs, MaxDeletedIDs: 30 * s.jobs,
	})
	m.retention = retention.New(retention.Config{Archiver: archiver, Index: index,
		Collect: func() {}, CollectionDelay: func() string { return "" },
		LogUsage: func(context.Context) journal.Usage { return journal.NewUsage() }})
	var jobs sync.WaitGroup
	jobs.Go(archiver.Run)
	jobs.Go(func() { m.retention.Run(ctx) })
	jobs.Go(func() {
		_ = reader.Index(ctx, func(context.Context) (*state.View, error) { return m.store.View(), nil })
	})
	t.Cleanup(func() { jobs.Wait(); _ = blobs.Close() })
	synctest.Wait()
	return m
}

// Write receives the warnings of the background jobs.
func (m *mesh) Write(line []byte) (int, error) {
	m.Errorf("%s", line)
	return len(line), nil
}

// maintain lets each background job run at least once.
func (m *mesh) maintain() {
	time.Sleep(30 * time.Second)
	synctest.Wait()
}

func (m *mesh) decideIf(_ context.Context, r core.Request, check func(*state.View) error) (core.Reply, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if check != nil {
		if err := check(m.store.View()); err != nil {
			return core.Reply{}, err
		}
	}
	return m.step(r)[0], nil
}

// step commits batches until the requests are decided and nothing else is due.
func (m *mesh) step(requests ...core.Request) (replies []core.Reply) {
	m.requests += len(requests)
	for more := true; more; m.now++ {
		scratch := m.store.Scratch()
		out := scheduler.Step(scratch, core.Input{Now: m.now, Random: rand.New(m.entropy), Soft: m.soft, Requests: requests[len(replies):],
			Log: func(message string, args ...any) { m.Error(message, args) }})
		entry, err := scratch.Entry(m.now).Encode()
		if err == nil {
			err = m.store.Apply(entry)
		}
		if err != nil {
			panic(err)
		}
		for _, e := range out.Events {
			if e.Kind == core.EventAssigned {
				m.assigned = append(m.assigned, e.Execution)
			}
		}
		replies, m.largestEntry = append(replies, out.Replies...), max(m.largestEntry, len(entry))
		more = out.More || len(replies) < len(requests)
	}
	return replies
}

// ok commits requests that must be accepted, and returns the response to the last.
func (m *mesh) ok(requests ...core.Request) (last core.Response) {
	m.Helper()
	for i, reply := range m.step(requests...) {
		if last = reply.Response; reply.Err != nil {
			m.Fatalf("day %d: %s was refused: %v", (m.now-start)/day, scheduler.Name(requests[i]), reply.Err)
		}
	}
	return last
}

func (m *mesh) newID() string { return ulid.MustNew(uint64(m.now), m.entropy).String() }

func (m *mesh) newHash() string { return fmt.Sprintf("%064x", m.entropy.Uint64()) }

// ask is like ok for one request, and returns its response.
func (m *mesh) ask[R any](r core.RequestFor[R]) R {
	return core.Reply{Response: m.ok(r)}.To(r).Response
}
