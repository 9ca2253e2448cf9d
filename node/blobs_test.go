package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/s3/s3test"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/variables"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/oklog/ulid/v2"
)

// When a node leaves permanently and another joins, the departed node's blobs are restored to their
// full replica count.
func TestBlobCopiesFollowMembership(t *testing.T) {
	t.Parallel()
	shortGrace := func(c *config.Config) { c.RepairGrace = 100 * time.Millisecond }
	first := startNode(t, "a", shortGrace)
	joinFirst := func(c *config.Config) { shortGrace(c); c.Join = []string{first.GossipAddress()} }
	nodes := []*Node{first, startNode(t, "b", joinFirst), startNode(t, "c", joinFirst)}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	waitUntil := func(description string, condition func() bool) {
		t.Helper()
		for !condition() {
			if !clock.Sleep(ctx, 20*time.Millisecond) {
				t.Fatal(errors.Join(errors.New(description), ctx.Err()))
			}
		}
	}
	waitUntil("three nodes see each other", func() bool { return len(first.members.LivePeers()) == 2 })
	var keys []string
	for i := range 20 {
		key, _, err := first.blobs.Put(ctx, bytes.NewReader([]byte{byte(i)}))
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, key)
	}
	if err := nodes[1].Stop(ctx); err != nil {
		t.Fatal(err)
	}
	newNode := startNode(t, "d", joinFirst)
	waitUntil("the new node has all blobs", func() bool {
		for _, key := range keys {
			if has, err := newNode.local.Has(ctx, key); err != nil || !has {
				return false
			}
		}
		return true
	})
}

// Blobs on two real nodes are listed and removed over the network.
func TestBlobCollectionOverNetwork(t *testing.T) {
	t.Parallel()
	first := startNode(t, "a", func(*config.Config) {})
	second := startNode(t, "b", func(c *config.Config) { c.Join = []string{first.GossipAddress()} })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for {
		_, complete := first.members.LiveNodes()
		if complete && len(first.members.LivePeers()) == 1 && len(first.host.Servers()) == 2 {
			break
		}
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			t.Fatal(ctx.Err())
		}
	}
	part, _, err := first.blobs.Put(ctx, strings.NewReader("a part, which only an extra reference keeps"))
	if err != nil {
		t.Fatal(err)
	}
	extra := state.Reference{Kind: "fragment", Format: "bytes", BlobKey: part, Metadata: []byte(`{"layout":{"extra":true}}`)}
	submitArgument(ctx, t, first, state.Value{Data: []byte("null"), References: []state.Reference{extra}})
	key, _, err := first.blobs.Put(ctx, bytes.NewReader([]byte("unreferenced")))
	if err != nil {
		t.Fatal(err)
	}
	if n, err := first.blobJobs.CollectOnce(ctx); n != 0 || err != nil {
		t.Fatal(n, err)
	}
	checkBoth := func(description, key string, want bool) {
		t.Helper()
		for _, n := range []*Node{first, second} {
			if has, err := n.local.Has(ctx, key); has != want || err != nil {
				t.Errorf("%s: Has(%s) = %t, %v; want %t", n.cfg.Name, description, has, err, want)
			}
		}
	}
	checkBoth("a new blob", key, true)
	first.local.Age(blob.Lease)
	second.local.Age(blob.Lease)
	// The join has also started a round on the leader, which may remove a copy first.
	if n, err := first.blobJobs.CollectOnce(ctx); n > 2 || err != nil {
		t.Fatal(n, err)
	}
	checkBoth("an unreferenced blob", key, false)
	checkBoth("a referenced blob", part, true)
}

// A node that has lost a value reads it from the archive and stores it again.
func TestLostBlobIsReadFromArchive(t *testing.T) {
	s3test.New(t)
	n := startNode(t, "one", func(c *config.Config) {
		c.BlobArchive = "s3://bucket"
		c.SyncInterval = 20 * time.Millisecond
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	data := []byte(`"` + strings.Repeat("v", 10_000) + `"`)
	value := blobArgument(t, n, data)
	for {
		r, err := n.blobJobs.Buckets.Get(ctx, value.BlobKey)
		if err == nil {
			_ = r.Close()
			break
		}
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			t.Fatal(err)
		}
	}
	file := filepath.Join(n.dir.Path(), "blobs", value.BlobKey[:2], value.BlobKey[2:4], value.BlobKey[4:])
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if has, err := n.blobs.Has(ctx, value.BlobKey); !has || err != nil {
		t.Errorf("Has() = %t, %v; want true", has, err)
	}
	r, _, err := n.blobs.Open(ctx, value.BlobKey)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if _, err := os.Stat(file); err != nil {
		t.Errorf("the blob was not stored locally again: %v", err)
	}
}

// blobArgument stores data as a blob value and submits a run with that value as its argument.
func blobArgument(t *testing.T, n *Node, data []byte) state.Value {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	value, err := values.Store{Blobs: n.blobs}.StoreJSON(ctx, data)
	if err != nil {
		t.Fatal(err)
	}
	submitArgument(ctx, t, n, value)
	return value
}

// submitArgument submits a run with one argument.
func submitArgument(ctx context.Context, t *testing.T, n *Node, value state.Value) {
	t.Helper()
	workspace := ""
	testkit.Eventually(t, 30*time.Second, "the workspace exists", func() bool {
		if w := n.store.View().WorkspaceByName("default", "default"); w != nil {
			workspace = w.ID
		}
		return workspace != ""
	})
	reply, err := decideWithRetry(ctx, n, &core.SubmitRun{RequestID: ulid.Make().String(), Workspace: workspace, Module: "m", Target: "t", Arguments: []state.Value{value}})
	if err != nil || reply.Err != nil {
		t.Fatal(err, reply.Err)
	}
}

// readBlob reads a blob through a node.
func readBlob(t *testing.T, n *Node, key string) ([]byte, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	return blob.ReadAll(ctx, n.blobs, key, 1<<20)
}

// A value is uploaded to the store, and the nodes drop it once its leases expire. Each node can
// still read it, and repair leaves it in the store.
func TestValuesAreOffloadedToStore(t *testing.T) {
	store := s3test.New(t)
	var nodes []*Node
	for i := range 3 {
		nodes = append(nodes, startNode(t, fmt.Sprint("n", i), func(c *config.Config) {
			c.BlobStores = []string{"s3://bucket/values/"}
			c.SyncInterval = 20 * time.Millisecond
			c.RepairGrace = time.Hour // a repair would change the number of copies
			if i > 0 {
				c.Join = []string{nodes[0].GossipAddress()}
			}
		}))
	}
	testkit.Eventually(t, 30*time.Second, "all nodes are voters", func() bool { return len(nodes[2].host.Servers()) == 3 && len(nodes[0].members.LivePeers()) == 2 })
	data := []byte(`"` + strings.Repeat("v", 10_000) + `"`)
	key := blobArgument(t, nodes[0], data).BlobKey
	copies := func() (count int) {
		for _, n := range nodes {
			if has, err := n.local.Has(t.Context(), key); err != nil {
				t.Fatal(err)
			} else if has {
				count++
			}
		}
		return count
	}
	if copies() < 2 {
		t.Errorf("the blob is on %d nodes", copies())
	}
	testkit.Eventually(t, 30*time.Second, "the store has the blob", func() bool { return len(s3test.Objects(t, store)) == 1 })
	if copies() < 2 {
		t.Errorf("the leased blob is on %d nodes", copies())
	}
	expireLeases := func() {
		for _, n := range nodes {
			n.local.Age(blob.Lease)
		}
	}
	testkit.Eventually(t, 30*time.Second, "the nodes dropped the blob", func() bool {
		expireLeases() // a copy that was still on its way starts a new lease
		return copies() == 0
	})
	if _, err := nodes[1].blobs.Path(t.Context(), key); err != nil {
		t.Fatal(err)
	}
	if copies() != 1 {
		t.Errorf("after one node read the blob, it is on %d nodes", copies())
	}
	for _, n := range nodes {
		if got, err := readBlob(t, n, key); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%d bytes, %v", len(got), err)
		}
	}
	expireLeases()
	testkit.Eventually(t, 30*time.Second, "the nodes dropped the blob again", func() bool { return copies() == 0 })
	if err := nodes[0].blobs.Hold(t.Context(), []string{key}); err != nil {
		t.Fatal(err)
	}
	if copies() < 2 {
		t.Errorf("after Hold, the blob is on %d nodes", copies())
	}
	if err := nodes[0].blobs.Hold(t.Context(), []string{blob.KeyOf([]byte("none"))}); !errors.Is(err, blob.ErrNotFound) {
		t.Error(err)
	}
}

// While any node of the mesh has no store or a different store, no blob is dropped, because that
// node could not read it from the store.
func TestNoBlobsAreDroppedWhileStoresDiffer(t *testing.T) {
	s3test.New(t)
	n := startNode(t, "one", func(c *config.Config) {
		c.BlobStores = []string{"s3://bucket"}
		c.SyncInterval = time.Hour
	})
	testkit.Eventually(t, 30*time.Second, "the node is the leader", func() bool { return n.coord.Leader() != nil })
	other := startNode(t, "two", func(c *config.Config) {
		c.BlobStores = []string{"s3://bucket/other"}
		c.SyncInterval = time.Hour
		c.Join = []string{n.GossipAddress()}
	})
	testkit.Eventually(t, 30*time.Second, "both nodes have joined", func() bool { return len(n.members.LivePeers()) == 1 && len(other.host.Servers()) == 2 })
	if _, err := n.blobJobs.Droppable(t.Context(), "s3://bucket"); err == nil || !strings.Contains(err.Error(), "was not started with --blob-store s3://bucket as its first") {
		t.Error(err)
	}
	if _, err := other.blobJobs.Droppable(t.Context(), "s3://bucket/other"); err == nil {
		t.Error("Droppable succeeded, want an error")
	}
}

// An unavailable store blocks no writer, and blobs on the nodes remain readable.
func TestUnavailableStoreBlocksNothing(t *testing.T) {
	store := s3mem.New() // without the bucket
	srv := s3test.Serve(t, store)
	n := startNode(t, "one", func(c *config.Config) {
		c.BlobStores = []string{"s3://bucket"}
		c.SyncInterval = 20 * time.Millisecond
	})
	data := []byte(`"` + strings.Repeat("v", 10_000) + `"`)
	value := blobArgument(t, n, data)
	n.local.Age(blob.Lease)
	if got, err := readBlob(t, n, value.BlobKey); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if err := store.CreateBucket("bucket"); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, 30*time.Second, "the store has the blob", func() bool { return len(s3test.Objects(t, store)) == 1 })
	n.local.Age(blob.Lease)
	testkit.Eventually(t, 30*time.Second, "the blob was dropped", func() bool {
		has, err := n.local.Has(t.Context(), value.BlobKey)
		return !has && err == nil
	})
	srv.Close()
	timeoutCtx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if _, _, err := n.blobs.Open(timeoutCtx, value.BlobKey); !errors.Is(err, blob.ErrUnavailable) || errors.Is(err, blob.ErrNotFound) {
		t.Errorf("an unreachable blob is reported as missing: %v", err)
	}
}

// startNodeWithBlob starts a node with a workspace, and stores a value as a blob. It also returns a
// function that submits a request and fails the test on error.
func startNodeWithBlob(t *testing.T) (*Node, func(core.Request) core.Response, string, state.Value) {
	t.Helper()
	n := startNode(t, "a", func(*config.Config) {})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	decide := func(r core.Request) core.Response {
		t.Helper()
		reply, err := decideWithRetry(ctx, n, r)
		if err != nil || reply.Err != nil {
			t.Fatal(err, reply.Err)
		}
		return reply.Response
	}
	workspace := decide(&workspaces.CreateWorkspace{Project: "p", Name: "w", Ensure: true}).IDs().WorkspaceID
	key, size, err := n.blobs.Put(ctx, bytes.NewReader([]byte(`"a large value"`)))
	if err != nil {
		t.Fatal(err)
	}
	return n, decide, workspace, state.Value{BlobKey: key, Size: size}
}

// The blob of a state variable is kept while the value or its history refers to it.
func TestStateKeepsItsBlobs(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n, decide, workspace, value := startNodeWithBlob(t)
	decide(&variables.SetVariable{Workspace: workspace, Name: "a", Value: value})
	const versions = 20
	for changes := range versions + 1 {
		n.local.Age(blob.Lease)
		if _, err := n.blobJobs.CollectOnce(ctx); err != nil {
			t.Fatal(err)
		}
		if has, err := n.local.Has(ctx, value.BlobKey); has != (changes < versions) || err != nil {
			t.Fatalf("after %d further changes, the blob exists: %t, %v", changes, has, err)
		}
		decide(&variables.SetVariable{Workspace: workspace, Name: "a", Value: state.Value{Data: []byte("1")}})
	}
}

// The blob of an event is kept while the event is in its queue.
func TestPendingEventKeepsItsBlob(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n, decide, workspace, value := startNodeWithBlob(t)
	expectBlob := func(want bool) {
		t.Helper()
		n.local.Age(blob.Lease)
		if _, err := n.blobJobs.CollectOnce(ctx); err != nil {
			t.Fatal(err)
		}
		if has, err := n.local.Has(ctx, value.BlobKey); has != want || err != nil {
			t.Fatalf("the blob exists: %t, %v; want %t", has, err, want)
		}
	}
	send := &calls.SendEvent{RequestID: ulid.Make().String(), Workspace: workspace, Key: "k", Value: value}
	event := core.Reply{Response: decide(send)}.To(send).Response.Event
	expectBlob(true)
	decide(&calls.DeleteEvent{RequestID: ulid.Make().String(), Workspace: workspace, Event: event})
	expectBlob(false)
}

// The blobs of sent code are kept while its step exists, so that the step can be rerun.
func TestSentCodeKeepsItsBlob(t *testing.T) {
	t.Parallel()
	n, decide, workspace, program := startNodeWithBlob(t)
	run := decide(&connections.OpenConnection{
		RequestID: ulid.Make().String(),
		Workspace: workspace,
		Name:      "notebook",
		Python:    "2.7",
	}).IDs().RunID
	code := &state.SentCode{ID: state.SentCodeOffer("2.7").Code, Program: program, Digest: "d"}
	decide(&connections.SubmitCalls{Workspace: workspace, Run: run, Calls: []calls.SubmitStep{{Number: 1, Module: "m", Target: "t", Type: state.TypeTask, Sent: code}}})
	decide(&connections.CloseConnection{Workspace: workspace, Run: run})
	n.local.Age(blob.Lease)
	if _, err := n.blobJobs.CollectOnce(t.Context()); err != nil {
		t.Fatal(err)
	}
	if has, err := n.local.Has(t.Context(), program.BlobKey); !has || err != nil {
		t.Errorf("the blob exists: %t, %v", has, err)
	}
}
