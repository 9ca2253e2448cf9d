package main

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"
)

// mesh simulates the leader of a mesh in an event loop with a virtual clock. All times are in
// milliseconds.
type mesh struct {
	ctx        context.Context
	root, dir  string             // the sample's directory, and the data directory in it
	node       consensus.Identity // identity of the node that opens the directory
	store      *state.Store
	random     *rand.Rand
	now, end   int64
	wakeAt     int64 // from core.Output.RecheckAt
	events     eventQueue
	eventCount int // number of events scheduled so far
	soft       query.Soft
	workspace  string
	agents     map[string]*agent     // by session
	executions map[string]*execution // by execution
	blobs      *blob.Local
	vault      *vault.Vault
	lines      *journalWriter
	points     *journalWriter
}

// event is an action scheduled for a given time.
type event struct {
	at     int64
	seq    int // orders events with the same time
	action func() error
}

// eventQueue is a heap of events, earliest first.
type eventQueue []event

func (a eventQueue) Len() int { return len(a) }
func (a eventQueue) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(a[i].at, a[j].at), a[i].seq-a[j].seq) < 0
}
func (a eventQueue) Swap(i, j int) { a[i], a[j] = a[j], a[i] }
func (a *eventQueue) Push(x any)   { *a = append(*a, x.(event)) }
func (a *eventQueue) Pop() any {
	last := (*a)[len(*a)-1]
	*a = (*a)[:len(*a)-1]
	return last
}

// days is the simulated age of the mesh.
const days = 18

// open creates a mesh in a new data directory below root, which must be absolute.
func open(ctx context.Context, root string, now time.Time) (*mesh, error) {
	dir := filepath.Join(root, "data")
	d, err := consensus.OpenDir(dir)
	if err != nil {
		return nil, err
	}
	m := &mesh{ctx: ctx, root: root, dir: dir, node: d.Identity(), store: state.New(), random: rand.New(rand.NewPCG(7, 7)), end: now.UnixMilli(),
		now: now.Add(-days * 24 * time.Hour).UnixMilli(), agents: map[string]*agent{}, executions: map[string]*execution{}}
	if err := d.Close(); err != nil {
		return nil, err
	}
	if m.vault, err = newVault(dir); err != nil {
		return nil, err
	}
	if m.blobs, err = blob.Open(dir, nil); err != nil {
		return nil, err
	}
	if m.lines, err = openJournalWriter(filepath.Join(dir, "journal")); err != nil {
		return nil, err
	}
	m.points, err = openJournalWriter(filepath.Join(dir, "metrics"))
	return m, err
}

// openJournalWriter opens a journal for writing.
func openJournalWriter(dir string) (*journalWriter, error) {
	j, err := journal.Open(dir, hclog.NewNullLogger(), journal.Options{})
	return &journalWriter{Journal: j, numbering: journal.NewNumbering()}, err
}

// close closes the journals and the blob store, and writes the state.
func (m *mesh) close() error {
	m.lines.Stop()
	m.points.Stop()
	if err := m.blobs.Close(); err != nil {
		return err
	}
	return consensus.Seed(m.dir, m.store.Freeze(), hclog.New(&hclog.LoggerOptions{Output: os.Stderr, Level: hclog.Error}))
}

// at schedules action to run at the given time. Events after the end of the sample are dropped.
func (m *mesh) at(when int64, action func() error) {
	if when <= m.end {
		m.eventCount++
		heap.Push(&m.events, event{when, m.eventCount, action})
	}
}

// runUntil runs the simulation up to the time end.
func (m *mesh) runUntil(end int64) error {
	for {
		next, action := m.next()
		if next > end {
			m.now = max(m.now, end)
			return nil
		}
		m.now = max(m.now, next)
		if err := action(); err != nil {
			return err
		}
	}
}

// next returns the next action and its time.
func (m *mesh) next() (at int64, action func() error) {
	at, action = m.end+1, func() error { _, err := m.decide(); return err }
	if next := scheduler.NextWakeup(m.store.View(), false); next > 0 {
		at = min(at, max(next, m.now))
	}
	if m.wakeAt > 0 {
		at = min(at, m.wakeAt)
	}
	if len(m.events) > 0 && m.events[0].at <= at {
		e := heap.Pop(&m.events).(event)
		return e.at, e.action
	}
	return at, action
}

// decide runs requests through the scheduler, as a leader does, and delivers the resulting events
// to the agents.
func (m *mesh) decide(requests ...core.Request) (responses []core.Response, err error) {
	for more := true; more || len(requests) > 0; {
		scratch := m.store.Scratch()
		out := scheduler.Step(scratch, core.Input{Now: m.now, Random: m.random, Soft: m.softState(), Requests: requests})
		for i, r := range out.Replies {
			if r.Err != nil {
				return nil, fmt.Errorf("%s: %w", scheduler.Name(requests[i]), r.Err)
			}
			responses = append(responses, r.Response)
		}
		requests, more, m.wakeAt = requests[len(out.Replies):], out.More, out.RecheckAt
		if scratch.Empty() {
			more = false
			continue
		}
		data, err := scratch.Entry(m.now).Encode()
		if err == nil {
			err = m.store.Apply(data)
		}
		if err != nil {
			return nil, err
		}
		for _, e := range out.Events {
			m.handleEvent(e)
		}
	}
	return responses, nil
}

// request submits r on behalf of principal, or of the mesh itself if principal is nil.
func (m *mesh) request[R any](principal *core.Principal, r core.RequestFor[R]) (R, error) {
	response, err := m.requestAny(principal, r)
	return core.Reply{Response: response}.To(r).Response, err
}

// requestAny is like request for a request of any kind.
func (m *mesh) requestAny(principal *core.Principal, r core.Request) (core.Response, error) {
	if principal != nil {
		r = &scheduler.Authenticated{By: *principal, Request: r}
	}
	responses, err := m.decide(r)
	return firstResponse(responses, err)
}

// requestAt schedules a call of request.
func (m *mesh) requestAt(when int64, principal *core.Principal, r core.Request) {
	m.at(when, func() error {
		_, err := m.requestAny(principal, r)
		return err
	})
}

func firstResponse(responses []core.Response, err error) (core.Response, error) {
	if err == nil && len(responses) == 0 {
		err = errors.New("the scheduler returned no response")
	}
	if err != nil {
		return core.Response{}, err
	}
	return responses[0], nil
}

// id returns a new request ID.
func (m *mesh) id() string {
	var id ulid.ULID
	_ = id.SetTime(uint64(m.now)) // always within the range of a ULID
	for i := 6; i < len(id); i++ {
		id[i] = byte(m.random.Uint32())
	}
	return id.String()
}
