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

	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler"
)

// mesh is the leader of a mesh that lives in a loop, with a clock of its own. All times are milliseconds.
type mesh struct {
	ctx       context.Context
	dir       string
	node      consensus.Identity // of the node that opens the directory
	store     *state.Store
	random    *rand.Rand
	now, end  int64
	again     int64 // as in scheduler.Output
	later     agenda
	planned   int // events so far
	soft      scheduler.Soft
	workspace string
	agents    map[string]*agent // by session
	playing   map[string]*play  // by execution
	blobs     *blob.Local
	lines     *notebook
	points    *notebook
}

// event is something that happens at a time.
type event struct {
	at     int64
	number int // keeps the order of those of one time
	do     func() error
}

// agenda is a heap of events, the next one first.
type agenda []event

func (a agenda) Len() int { return len(a) }
func (a agenda) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(a[i].at, a[j].at), a[i].number-a[j].number) < 0
}
func (a agenda) Swap(i, j int) { a[i], a[j] = a[j], a[i] }
func (a *agenda) Push(x any)   { *a = append(*a, x.(event)) }
func (a *agenda) Pop() any {
	last := (*a)[len(*a)-1]
	*a = (*a)[:len(*a)-1]
	return last
}

// days is how long the mesh has lived.
const days = 18

// open begins a mesh in a new data directory.
func open(ctx context.Context, dir string, now time.Time) (*mesh, error) {
	d, err := consensus.OpenDir(dir)
	if err != nil {
		return nil, err
	}
	m := &mesh{ctx: ctx, dir: dir, node: d.Identity(), store: state.New(), random: rand.New(rand.NewPCG(7, 7)), end: now.UnixMilli(),
		now: now.Add(-days * 24 * time.Hour).UnixMilli(), agents: map[string]*agent{}, playing: map[string]*play{}}
	if err := d.Close(); err != nil {
		return nil, err
	}
	if m.blobs, err = blob.Open(dir, nil); err != nil {
		return nil, err
	}
	if m.lines, err = openNotebook(filepath.Join(dir, "journal")); err != nil {
		return nil, err
	}
	m.points, err = openNotebook(filepath.Join(dir, "metrics"))
	return m, err
}

// openNotebook opens a journal to write in.
func openNotebook(dir string) (*notebook, error) {
	j, err := journal.Open(dir, hclog.NewNullLogger(), journal.Options{})
	return &notebook{Journal: j, numbering: journal.NewNumbering()}, err
}

// close writes the state.
func (m *mesh) close() error {
	m.lines.Stop()
	m.points.Stop()
	if err := m.blobs.Close(); err != nil {
		return err
	}
	return consensus.Seed(m.dir, m.store.Freeze(), hclog.New(&hclog.LoggerOptions{Output: os.Stderr, Level: hclog.Error}))
}

// at has something done at a time. What would come after the end does not happen.
func (m *mesh) at(when int64, do func() error) {
	if when <= m.end {
		m.planned++
		heap.Push(&m.later, event{when, m.planned, do})
	}
}

// until lets the mesh live up to a time.
func (m *mesh) until(end int64) error {
	for {
		next, do := m.next()
		if next > end {
			m.now = max(m.now, end)
			return nil
		}
		m.now = max(m.now, next)
		if err := do(); err != nil {
			return err
		}
	}
}

// next is what happens next, and when.
func (m *mesh) next() (at int64, do func() error) {
	at, do = m.end+1, func() error { _, err := m.decide(); return err }
	v := m.store.View()
	if e := v.NextDue(); e != nil {
		at = min(at, e.ExecuteAfter)
	}
	if s := v.NextSchedule(); s != nil {
		at = min(at, s.Due+s.Delay())
	}
	if m.again > 0 {
		at = min(at, m.again)
	}
	if len(m.later) > 0 && m.later[0].at <= at {
		e := heap.Pop(&m.later).(event)
		return e.at, e.do
	}
	return at, do
}

// decide has the scheduler decide requests, as a leader does, and tells the agents.
func (m *mesh) decide(requests ...scheduler.Request) (answers []scheduler.Answer, err error) {
	for more := true; more || len(requests) > 0; {
		scratch := m.store.Scratch()
		out := scheduler.Step(scratch, scheduler.Input{Now: m.now, Random: m.random, Soft: m.known(), Requests: requests})
		for i, r := range out.Replies {
			if r.Err != nil {
				return nil, fmt.Errorf("%s: %w", scheduler.Name(requests[i]), r.Err)
			}
			answers = append(answers, r.Answer)
		}
		requests, more, m.again = requests[len(out.Replies):], out.More, out.Again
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
			m.tell(e)
		}
	}
	return answers, nil
}

// ask has a person ask for something, nil = the mesh itself does.
func (m *mesh) ask(by *scheduler.Principal, r scheduler.Request) (scheduler.Answer, error) {
	if by != nil {
		r = &scheduler.Asked{By: *by, Request: r}
	}
	answers, err := m.decide(r)
	return errorsFirst(answers, err)
}

func errorsFirst(answers []scheduler.Answer, err error) (scheduler.Answer, error) {
	if err == nil && len(answers) == 0 {
		err = errors.New("the scheduler gave no answer")
	}
	if err != nil {
		return scheduler.Answer{}, err
	}
	return answers[0], nil
}

// id is a fresh id of a request.
func (m *mesh) id() string {
	var id ulid.ULID
	_ = id.SetTime(uint64(m.now)) // which is no year beyond ULIDs
	for i := 6; i < len(id); i++ {
		id[i] = byte(m.random.Uint32())
	}
	return id.String()
}
