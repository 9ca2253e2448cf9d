package node

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/s3/s3test"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func TestDeletedRunLeavesDiskAndBucket(t *testing.T) {
	s3test.New(t)
	n := startNode(t, "one", func(c *config.Config) {
		c.BlobStores = []string{"s3://bucket"}
		c.SyncInterval = 50 * time.Millisecond
	})
	ctx := t.Context()
	var claim blob.Claim
	key, size, err := n.blobs.Put(claim.Context(ctx), strings.NewReader(`"personal data"`))
	if err != nil {
		t.Fatal(err)
	}
	submitArgument(ctx, t, n, state.Value{BlobKey: key, Size: size})
	claim.Release()
	testkit.Eventually(t, time.Minute, "the value is in the bucket", func() bool {
		stored, _ := n.buckets.Retains(ctx, key)
		return stored
	})
	v := n.store.View()
	if limit := v.Setting(state.SettingKeepDisk, -1); limit != 0 {
		t.Errorf("a mesh that stores its values in S3 has the limit %d", limit)
	}
	for run := range v.RunsByWorkspace(v.WorkspaceByName("default", "default").ID, 0, "") {
		_, cancelErr := decideWithRetry(ctx, n, &runs.Cancel{Workspace: run.Workspace, Execution: run.ID + ":1:1"})
		doc, err := n.retention.Load().Delete(ctx, &apitype.DeleteRunsRequest{WorkspaceID: run.Workspace, RunIDs: []string{run.ID}})
		if err := errors.Join(cancelErr, err); err != nil || len(doc.Deleted) != 1 {
			t.Fatal(doc, err)
		}
	}
	testkit.Eventually(t, 2*time.Minute, "the value is gone", func() bool {
		exists, err := n.blobs.Has(ctx, key)
		return !exists && err == nil
	})
}

const hiddenHandleFlows = `
import pickle, zlib
import coflux

class Compressed:
    def __init__(self, handle):
        self.handle = handle
    def __getstate__(self):
        return zlib.compress(pickle.dumps([self.handle] * 100))

@coflux.task
def produce():
    return 1

@coflux.workflow
def send():
    handle = produce.submit()
    handle.result()
    coflux.send_event("hidden", Compressed(handle))
    return handle.id

class Envelope:
    def __init__(self, body):
        self.body = body

def send_pickled(wrap):
    handle = produce.submit()
    handle.result()
    coflux.send_event("bytes", wrap(pickle.dumps(handle)))
    return handle.id

@coflux.workflow
def send_bytes():
    return send_pickled(bytes)

@coflux.workflow
def send_bytes_in_object():
    return send_pickled(Envelope)

@coflux.workflow
def send_large_bytes():
    return send_pickled(lambda data: Envelope(bytes(2 << 20) + data))
`

const sealedHandleFlows = `
import dataclasses, os
import coflux

@dataclasses.dataclass
class Message:
    secret: str
    handle: object = dataclasses.field(repr=False)

@coflux.task
def produce():
    return 1

@coflux.workflow(secrets=("API_KEY",))
def send():
    handle = produce.submit()
    handle.result()
    coflux.send_event("sealed", Message(os.environ["API_KEY"], handle))
    return handle.id
`

// awaitKeptByEvent waits until the run that has returned the ID of one of its executions cannot be
// deleted because of an event.
func awaitKeptByEvent(t *testing.T, n *Node, result *state.Result) {
	t.Helper()
	if result.Value == nil {
		t.Fatalf("%+v", result.Error)
	}
	run := state.ExtractRunID(strings.Trim(string(result.Value.Data), `"`))
	testkit.Eventually(t, time.Minute, "the event keeps the run", func() bool {
		doc, err := n.retention.Load().Delete(t.Context(), &apitype.DeleteRunsRequest{WorkspaceID: n.store.View().RunWorkspace(run), RunIDs: []string{run}, DryRun: true})
		return err == nil && strings.Contains(doc.Failed[run], "event")
	})
}

func TestHandleBesideASecretKeepsItsRun(t *testing.T) {
	t.Parallel()
	dir := module(t, "sealed", sealedHandleFlows)
	n := startNode(t, "one", func(c *config.Config) {
		c.Repos = []string{"sealed"}
		c.Path = []string{dir}
	})
	workspace, err := decideWithRetry(t.Context(), n, &workspaces.CreateWorkspace{Project: "default", Name: "default", Ensure: true})
	if err != nil {
		t.Fatal(err)
	}
	id := workspace.Response.IDs().WorkspaceID
	if reply, err := decideWithRetry(t.Context(), n, &auth.SetSecret{Workspace: id, Name: "API_KEY", Sealed: n.keys.Vault.Seal(id, "API_KEY", "a long secret")}); err != nil || reply.Err != nil {
		t.Fatal(err, reply.Err)
	}
	awaitKeptByEvent(t, n, submit(t, n, "sealed", "send"))
}

// No scan could find the first handle, and no report has the others.
func TestReportedHandleKeepsItsRun(t *testing.T) {
	t.Parallel()
	dir := module(t, "hidden", hiddenHandleFlows)
	n := startNode(t, "one", func(c *config.Config) {
		c.Repos = []string{"hidden"}
		c.Path = []string{dir}
	})
	testkit.Eventually(t, time.Minute, "retention has started", func() bool { return n.retention.Load() != nil })
	for _, workflow := range []string{"send", "send_bytes", "send_bytes_in_object", "send_large_bytes"} {
		awaitKeptByEvent(t, n, submit(t, n, "hidden", workflow))
	}
}
