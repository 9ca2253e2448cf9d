package blob

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/google/go-cmp/cmp"
)

var (
	errNodeDown   = errors.New("connection refused")
	errHang       = errors.New("does not respond")
	errNodeDead   = errors.New("node is dead")
	errWrongBytes = errors.New("returns wrong bytes")
	errSlow       = errors.New("returns one byte every two seconds")
)

// fakeMesh is a set of local stores whose nodes can be made to fail.
type fakeMesh struct {
	t      *testing.T
	mu     sync.Mutex
	stores map[string]*Local
	faults map[string]error
	gets   int
	puts   atomic.Int64
	voters int
}

func newMesh(t *testing.T, n int) *fakeMesh {
	m := &fakeMesh{t: t, stores: map[string]*Local{}, faults: map[string]error{}, voters: 1}
	for i := range n {
		m.stores[fmt.Sprint("n", i)] = newTestLocal(t)
	}
	return m
}

func (m *fakeMesh) setFault(node string, fault error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.faults[node] = fault
}

func (m *fakeMesh) store(self string) *Mesh {
	return NewMesh(Config{Self: self, Local: m.stores[self], Peers: m, Log: discardLogger()})
}

// nodesWith returns the nodes that have an intact copy of key.
func (m *fakeMesh) nodesWith(key string) []string {
	var out []string
	for _, n := range slices.Sorted(maps.Keys(m.stores)) {
		if m.stores[n].verify(context.Background(), key) == nil {
			out = append(out, n)
		}
	}
	return out
}

func (m *fakeMesh) Live() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []string
	for n := range m.stores {
		if m.faults[n] != errNodeDead {
			out = append(out, n)
		}
	}
	return out
}

func (m *fakeMesh) VotersMajority() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.voters
}

func (m *fakeMesh) dial(ctx context.Context, node string) (*Local, error) {
	m.mu.Lock()
	fault := m.faults[node]
	m.mu.Unlock()
	switch {
	case fault == errHang:
		<-ctx.Done()
		return nil, ctx.Err()
	case fault != nil && fault != errWrongBytes && fault != errSlow:
		return nil, fault
	}
	return m.stores[node], nil
}

func (m *fakeMesh) Put(ctx context.Context, node, key string, open func() (io.ReadCloser, error)) error {
	l, err := m.dial(ctx, node)
	if err != nil {
		return err
	}
	m.puts.Add(1)
	r, err := open()
	if err != nil {
		return err
	}
	defer r.Close()
	return l.PutKey(ctx, key, r)
}

func (m *fakeMesh) Retain(ctx context.Context, node, key string) bool {
	l, err := m.dial(ctx, node)
	return err == nil && l.Retain(ctx, key) == nil
}

func (m *fakeMesh) Get(ctx context.Context, node, key string) (io.ReadCloser, error) {
	m.mu.Lock()
	m.gets++
	corrupt, slow := m.faults[node] == errWrongBytes, m.faults[node] == errSlow
	m.mu.Unlock()
	l, err := m.dial(ctx, node)
	if err != nil {
		return nil, err
	}
	r, _, err := l.OpenForPeer(ctx, key)
	if corrupt && err == nil {
		return io.NopCloser(io.MultiReader(strings.NewReader("!"), r)), nil
	}
	if slow && err == nil {
		return slowReader{ctx, r}, nil
	}
	return r, err
}

type slowReader struct {
	ctx context.Context
	io.ReadCloser
}

func (r slowReader) Read(b []byte) (int, error) {
	if !clock.Sleep(r.ctx, 2*time.Second) {
		return 0, r.ctx.Err()
	}
	return r.ReadCloser.Read(b[:min(1, len(b))])
}

// A transfer that makes progress is not aborted, however long it takes.
func TestProgressingTransferIsNotAborted(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 2)
	content := []byte("more than half a minute")
	key := KeyOf(content)
	must(t, m.stores["n1"].PutKey(t.Context(), key, bytes.NewReader(content)))
	m.setFault("n1", errSlow)
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		got, err := ReadAll(t.Context(), m.store("n0"), key, 100)
		if elapsed := time.Since(start); err != nil || !bytes.Equal(got, content) || elapsed < fetchTimeout {
			t.Errorf("%q %v after %s", got, err, elapsed)
		}
	})
}

func TestCopiesAreOnHolders(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 6)
	for i := range 20 {
		key, _, err := m.store("n0").Put(t.Context(), strings.NewReader(fmt.Sprint("content ", i)))
		must(t, err)
		want := Rank(key, m.Live())[:3]
		if !slices.Contains(want, "n0") {
			want = append(want, "n0")
		}
		slices.Sort(want)
		if diff := cmp.Diff(want, m.nodesWith(key)); diff != "" {
			t.Error(diff)
		}
	}
}

func TestNumberOfCopies(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ live, majority, want int }{
		{1, 0, 1}, {1, 1, 1}, {2, 1, 2}, {2, 2, 2}, {3, 2, 3}, {7, 3, 3}, {7, 4, 4}, {1, 2, 2}, {2, 3, 3},
	} {
		if got := requiredCopies(c.live, c.majority); got != c.want {
			t.Errorf("%d live, majority %d: %d copies, want %d", c.live, c.majority, got, c.want)
		}
	}
}

// Adding or removing a node moves only that node's share of the keys.
func TestRankMovesFewKeys(t *testing.T) {
	t.Parallel()
	nodes := []string{"a", "b", "c", "d", "e"}
	primaryCounts := map[string]int{}
	for i := range 2000 {
		key := KeyOf(fmt.Append(nil, i))
		all := Rank(key, nodes)
		primaryCounts[all[0]]++
		rankWithoutC := Rank(key, []string{"e", "d", "b", "a"})
		if diff := cmp.Diff(slices.DeleteFunc(slices.Clone(all), func(n string) bool { return n == "c" }), rankWithoutC); diff != "" {
			t.Fatal(diff)
		}
	}
	for n, count := range primaryCounts {
		if count < 300 || count > 500 {
			t.Errorf("%s holds %d of 2000", n, count)
		}
	}
}

// With one of three nodes dead, the other two are a majority.
func TestDeadNodeDoesNotStopWrites(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	m.voters = 2
	m.setFault("n2", errNodeDead)
	key, _, err := m.store("n0").Put(t.Context(), strings.NewReader("content"))
	must(t, err)
	if diff := cmp.Diff([]string{"n0", "n1"}, m.nodesWith(key)); diff != "" {
		t.Error(diff)
	}
}

// Without a majority, a write waits and reports why. It continues when a node returns.
func TestPutWithoutMajorityWaitsAndReportsWhy(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	m.voters = 2
	m.setFault("n1", errNodeDead)
	m.setFault("n2", errNodeDown)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, _, err := m.store("n0").Put(ctx, strings.NewReader("content"))
		if !errors.Is(err, ErrUnderReplicated) || !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, errNodeDown) ||
			!strings.Contains(err.Error(), "is on 1 of 2 required nodes") || !strings.Contains(err.Error(), "node n2") {
			t.Errorf("got %v", err)
		}
		time.AfterFunc(time.Hour, func() { m.setFault("n2", nil) })
		start := time.Now()
		key, _, err := m.store("n0").Put(t.Context(), strings.NewReader("content"))
		must(t, err)
		if elapsed := time.Since(start); elapsed < time.Hour || elapsed > time.Hour+5*time.Second {
			t.Errorf("Put resumed after %s", elapsed)
		}
		if diff := cmp.Diff([]string{"n0", "n2"}, m.nodesWith(key)); diff != "" {
			t.Error(diff)
		}
	})
}

// A holder hangs. With more than three nodes, another node takes the copy; with three, the wait
// ends when the holder dies.
func TestPutDoesNotWaitForSlowNode(t *testing.T) {
	t.Parallel()
	for _, n := range []int{3, 6} {
		m := newMesh(t, n)
		content := "content"
		hungNode := Rank(KeyOf([]byte(content)), m.Live())[0]
		writer := Rank(KeyOf([]byte(content)), m.Live())[1]
		m.voters = 2
		m.setFault(hungNode, errHang)
		synctest.Test(t, func(t *testing.T) {
			killTimer := time.AfterFunc(1200*time.Millisecond, func() { m.setFault(hungNode, errNodeDead) })
			defer killTimer.Stop()
			start := time.Now()
			key, _, err := m.store(writer).Put(t.Context(), strings.NewReader(content))
			must(t, err)
			if elapsed := time.Since(start); elapsed > 2*time.Second {
				t.Errorf("%d nodes: put took %s", n, elapsed)
			}
			if got := m.nodesWith(key); len(got) != min(3, n-1) {
				t.Errorf("%d nodes: copies on %v", n, got)
			}
		})
	}
}

// The holders are unreachable, hang or return wrong data, and a low-ranked node has the copy.
func TestReadFromAnyNodeWithCopy(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 6)
	content := []byte("content")
	key := KeyOf(content)
	order := Rank(key, m.Live())
	last, reader := order[5], order[4]
	must(t, m.stores[last].PutKey(t.Context(), key, bytes.NewReader(content)))
	must(t, m.stores[order[2]].PutKey(t.Context(), key, bytes.NewReader(content)))
	m.setFault(order[0], errNodeDown)
	m.setFault(order[1], errHang)
	m.setFault(order[2], errWrongBytes)
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		got, err := ReadAll(t.Context(), m.store(reader), key, 100)
		if err != nil || !bytes.Equal(got, content) {
			t.Errorf("%q %v", got, err)
		}
		if elapsed := time.Since(start); elapsed > peerTimeout+time.Second {
			t.Errorf("the read took %s", elapsed)
		}
		if !slices.Contains(m.nodesWith(key), reader) {
			t.Error("the fetched copy was not kept")
		}
		path, err := m.store(reader).Path(t.Context(), key)
		must(t, err)
		if b, err := os.ReadFile(path); err != nil || !bytes.Equal(b, content) {
			t.Errorf("%q %v", b, err)
		}
	})
}

// A missing holder is retried for half a minute before the operation gives up.
func TestMissingHolderIsRetriedUntilTimeout(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	content := []byte("content")
	key := KeyOf(content)
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		_, _, err := m.store("n0").Open(t.Context(), key)
		if elapsed := time.Since(start); !errors.Is(err, ErrNotFound) || elapsed != fetchTimeout || !strings.Contains(err.Error(), "blob not found: "+key) {
			t.Errorf("%v after %s", err, elapsed)
		}
		m.setFault("n1", errNodeDown)
		if _, _, err = m.store("n0").Open(t.Context(), key); !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrNotFound) {
			t.Errorf("with a node down: %v", err)
		}
		must(t, m.stores["n1"].PutKey(t.Context(), key, bytes.NewReader(content)))
		time.AfterFunc(20*time.Second, func() { m.setFault("n1", nil) })
		start = time.Now()
		got, err := ReadAll(t.Context(), m.store("n0"), key, 100)
		if elapsed := time.Since(start); err != nil || !bytes.Equal(got, content) || elapsed < 20*time.Second || elapsed > 23*time.Second {
			t.Errorf("%q %v after %s", got, err, elapsed)
		}
	})
}

// Concurrent readers share one fetch, and a caller that cancels does not cancel the others.
func TestOneFetchForManyReaders(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 2)
	content := []byte("content")
	key := KeyOf(content)
	must(t, m.stores["n1"].PutKey(t.Context(), key, bytes.NewReader(content)))
	synctest.Test(t, func(t *testing.T) {
		m.setFault("n1", errNodeDown)
		s := m.store("n0")
		shortCtx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, _, err := s.Open(shortCtx, key); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("the reader with a short timeout: %v", err)
			}
		})
		synctest.Wait()
		for range 20 {
			wg.Go(func() {
				if got, err := ReadAll(t.Context(), s, key, 100); err != nil || !bytes.Equal(got, content) {
					t.Errorf("%q %v", got, err)
				}
			})
		}
		time.AfterFunc(5*time.Second, func() { m.setFault("n1", nil) })
		wg.Wait()
		if m.gets > 20 {
			t.Errorf("%d requests for one blob", m.gets)
		}
	})
}

// A read repairs a damaged copy from the other nodes.
func TestDamagedCopyIsRepairedFromPeers(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	content := []byte("content")
	key, _, err := m.store("n0").Put(t.Context(), bytes.NewReader(content))
	must(t, err)
	path, err := m.stores["n0"].Path(t.Context(), key)
	must(t, err)
	must(t, os.Chmod(path, 0o600))
	must(t, os.WriteFile(path, []byte("damaged"), 0o600))
	got, err := ReadAll(t.Context(), m.store("n0"), key, 100)
	if err != nil || !bytes.Equal(got, content) || len(m.nodesWith(key)) != 3 {
		t.Errorf("%q %v, on %v", got, err, m.nodesWith(key))
	}
}
