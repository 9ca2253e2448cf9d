package maintenance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/hashicorp/go-hclog"
)

// gcSim runs rounds of reclaim on real stores. Around each of its requests, writers store and commit
// a few contents, rows are deleted, nodes restart or are cut off, and delayed removals arrive.
type gcSim struct {
	*gcFixture
	random   *rand.Rand
	dirs     map[string]string
	isolated string
	writes   []*simWrite
	uploads  []string
	rows     []*state.Step
	delayed  []func()
	steps    int // remaining
}

// simWrite is a write whose claim has not been released.
type simWrite struct {
	node, key string
	claim     blob.Claim
	committed bool
}

var simNodes = []string{"a", "b", "c"}

func (s *gcSim) Live() []string {
	return slices.DeleteFunc(slices.Clone(simNodes), func(node string) bool { return node == s.isolated })
}
func (s *gcSim) VotersMajority() int                         { return 2 }
func (s *gcSim) Retain(context.Context, string, string) bool { return false }
func (s *gcSim) Get(context.Context, string, string) (io.ReadCloser, error) {
	return nil, blob.ErrNotFound
}

func (s *gcSim) Put(_ context.Context, node, key string, open func() (io.ReadCloser, error)) error {
	r, err := open()
	if err != nil {
		return err
	}
	defer r.Close()
	return s.locals[node].PutKey(s.t.Context(), key, r)
}

func (s *gcSim) start(node string) {
	local, err := blob.Open(s.dirs[node], nil)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = local.Close() })
	local.RecordUploads()
	s.locals[node] = local
	s.writes = slices.DeleteFunc(s.writes, func(w *simWrite) bool { return w.node == node })
}

func (s *gcSim) write(ctx context.Context, node string) string {
	mesh := blob.NewMesh(blob.Config{Self: node, Local: s.locals[node], Peers: s, Log: hclog.NewNullLogger()})
	key, _, err := mesh.Put(ctx, strings.NewReader(fmt.Sprint(s.random.IntN(4))))
	if err != nil {
		s.t.Fatal(err)
	}
	return key
}

func (s *gcSim) step() {
	node := simNodes[s.random.IntN(len(simNodes))]
	switch n := s.random.IntN(100); {
	case n < 15 && node != s.isolated:
		w := &simWrite{node: node}
		w.key = s.write(w.claim.Context(s.t.Context()), node)
		s.writes = append(s.writes, w)
	case n < 16 && node != s.isolated && len(s.uploads) == 0:
		s.uploads = append(s.uploads, s.write(s.t.Context(), node))
	case n < 55 && len(s.writes) > 0 && s.writes[0].node != s.isolated:
		if w := s.writes[0]; w.committed {
			w.claim.Release()
			s.writes = s.writes[1:]
		} else {
			row := &state.Step{Run: fmt.Sprint("R", s.steps), Number: 1, Arguments: []state.Value{{BlobKey: w.key}}}
			s.putRows(row)
			s.rows, w.committed = append(s.rows, row), true
		}
	case n < 55:
	case n < 75 && len(s.rows) > 0:
		s.commit(func(tx *state.Tx) { tx.Delete(s.rows[0]) })
		s.rows = s.rows[1:]
	case n < 75:
	case n < 77:
		s.start(node)
	case n < 79:
		s.isolated = node
	case n < 83 && len(s.delayed) > 0:
		s.delayed[0]()
		s.delayed = s.delayed[1:]
	default:
		s.isolated = ""
	}
}

// interleave checks that every blob in use is on a majority of the nodes, and takes random steps.
func (s *gcSim) interleave() {
	for {
		inUse := slices.Clone(s.uploads)
		for _, w := range s.writes {
			inUse = append(inUse, w.key)
		}
		for _, row := range s.rows {
			inUse = append(inUse, row.Arguments[0].BlobKey)
		}
		for _, key := range inUse {
			if n := s.copies(key); n < 2 {
				s.t.Fatalf("a blob in use has %d copies, with %d steps to go", n, s.steps)
			}
		}
		if s.steps <= 0 || s.random.IntN(2) == 0 {
			return
		}
		s.steps--
		s.step()
	}
}

func (s *gcSim) copies(key string) (n int) {
	for _, local := range s.locals {
		if has, _ := local.Has(s.t.Context(), key); has {
			n++
		}
	}
	return n
}

func (s *gcSim) call(node string, handle func(*blob.Local)) error {
	if s.interleave(); node == s.isolated {
		return errors.New("unreachable")
	}
	handle(s.locals[node])
	return nil
}

func (s *gcSim) stored(_ context.Context, node string, visit func(string)) error {
	return s.call(node, func(l *blob.Local) {
		for key := range l.Keys() {
			visit(key)
		}
	})
}

func (s *gcSim) mark(_ context.Context, node string) (mark blob.Mark, err error) {
	err = s.call(node, func(l *blob.Local) { mark = l.Mark() })
	return mark, err
}

func (s *gcSim) claimed(_ context.Context, node string, visit func(string)) error {
	return s.call(node, func(l *blob.Local) {
		keys, complete := l.Claimed()
		if !complete {
			s.t.Fatalf("node %s has lost its claims", node)
		}
		for _, key := range keys {
			visit(key)
		}
	})
}

func (s *gcSim) collect(ctx context.Context, node string, c CollectRequest) (removed int, err error) {
	deliver := func() { removed, _ = s.gcFixture.collect(ctx, node, c) }
	if s.steps > 0 && s.random.IntN(4) == 0 { // as from a leader that is deposed meanwhile
		s.delayed = append(s.delayed, deliver)
		return 0, nil
	}
	err = s.call(node, func(*blob.Local) { deliver() })
	return removed, err
}

func TestSimBlobInUseIsNeverReclaimed(t *testing.T) {
	heavy.Skip(t)
	seeds := 2
	if os.Getenv("COFLUX_SLOW") != "" {
		seeds = 10
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			h, c := newGCFixture(t)
			s := &gcSim{gcFixture: h, random: rand.New(rand.NewPCG(uint64(seed), 0)), dirs: map[string]string{}, steps: 1500}
			for _, node := range simNodes {
				s.dirs[node] = t.TempDir()
				s.start(node)
			}
			h.afterLeaseCheck = s.interleave
			c.peers, c.claims, c.logTime = s, s, func() int64 { return 0 }
			c.members = func() []string { return simNodes } // gossip notices partitions late
			total := 0
			for s.steps > 0 {
				removed, _ := c.reclaim(t.Context())
				total += removed
			}
			if total < 20 {
				t.Errorf("only %d copies were removed", total)
			}
			for _, w := range s.writes {
				w.claim.Release()
			}
			for _, row := range s.rows {
				s.commit(func(tx *state.Tx) { tx.Delete(row) })
			}
			s.isolated, s.writes, s.rows = "", nil, nil
			if _, err := c.reclaim(t.Context()); err != nil {
				t.Fatal(err)
			}
			for i := range 4 {
				if key := s.key(fmt.Sprint(i)); s.copies(key) > 0 != slices.Contains(s.uploads, key) {
					t.Errorf("blob %d has %d copies at the end", i, s.copies(key))
				}
			}
		})
	}
}

func TestReclaimWaitsForUnknownClaims(t *testing.T) {
	const now, recently, longAgo = 100 * 3600_000, 99 * 3600_000, 3600_000
	for name, c := range map[string]struct {
		member state.Member
		known  bool
	}{
		"new mesh":            {state.Member{ID: "a", JoinedAt: recently, SchemaAt: recently}, true},
		"upgraded from 0.2.0": {state.Member{ID: "a", JoinedAt: longAgo, Schema: state.Baseline, SchemaAt: recently, Schema4At: recently}, false},
		"upgraded from 0.3.0": {state.Member{ID: "a", JoinedAt: longAgo, Schema: state.Baseline, SchemaAt: recently}, true},
		"joined meanwhile":    {state.Member{ID: "x", JoinedAt: now}, false},
		"just removed":        {state.Member{ID: "x", Removed: true, LeavingAt: longAgo, RemovedAt: recently}, false},
		"removed long ago":    {state.Member{ID: "x", Removed: true, LeavingAt: longAgo}, true},
		"offline":             {state.Member{ID: "x", Schema: state.Baseline, UnreachableSince: recently}, true},
		"just gone offline":   {state.Member{ID: "x", Schema: state.Baseline}, true},
		"offline with 0.3.0":  {state.Member{ID: "x", Schema: 4, UnreachableSince: recently}, false},
		"offline with work":   {state.Member{ID: "busy", Schema: state.Baseline, UnreachableSince: recently}, false},
		"long offline":        {state.Member{ID: "x", UnreachableSince: longAgo}, true},
	} {
		h, _ := newGCFixture(t)
		h.putRows(&c.member, &state.Session{ID: "S", Node: "busy"}, &state.Execution{Run: "R", Step: 1, Attempt: 1, Session: "S"})
		if err := checkClaimsKnown(h.store.View(), []string{"a"}, now); (err == nil) != c.known {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestNodeThatComesOnlineStopsTheRound(t *testing.T) {
	h, c := newGCFixture(t)
	s := &gcSim{gcFixture: h, random: rand.New(rand.NewPCG(1, 2))}
	h.put("unreferenced")
	h.age()
	views := [][]string{{"a"}, {"a", "b"}}
	c.peers, c.claims, c.logTime = s, s, func() int64 { return 0 }
	c.members = func() (live []string) {
		live, views = views[0], views[1:]
		return live
	}
	if removed, err := c.reclaim(t.Context()); removed != 0 || err == nil {
		t.Errorf("%d removed without the claims of b: %v", removed, err)
	}
}

// An older version has not recorded its uploads.
func TestClaimsOfAnOlderVersionAreUnknownForOneLease(t *testing.T) {
	h, _ := newGCFixture(t)
	s := &gcSim{gcFixture: h, dirs: map[string]string{"a": t.TempDir()}}
	older, err := blob.Open(s.dirs["a"], nil)
	if err != nil {
		t.Fatal(err)
	}
	defer older.Close()
	h.locals["a"] = older
	h.put("an upload")
	for restart, want := range []bool{false, false, true, true} {
		if s.start("a"); restart == 2 {
			h.age()
		}
		if _, complete := h.locals["a"].Claimed(); complete != want {
			t.Errorf("start %d: complete = %v", restart, complete)
		}
	}
}

// The restart has erased the lease that would have protected the blob.
func TestMarkFromBeforeARestartRemovesNothing(t *testing.T) {
	h, _ := newGCFixture(t)
	s := &gcSim{gcFixture: h, dirs: map[string]string{"a": t.TempDir()}}
	s.start("a")
	mark := h.locals["a"].Mark()
	key := h.put("written after the mark")
	s.start("a")
	if removed, err := h.locals["a"].RemoveUnusedSince(key, mark); removed || err != nil {
		t.Error(removed, err)
	}
}
