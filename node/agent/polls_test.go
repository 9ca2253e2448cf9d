package agent

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/polls"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/hashicorp/go-hclog"
)

// discardedBlobs returns the keys of blobs without storing them.
type discardedBlobs struct{ values.BlobStore }

func (discardedBlobs) Put(_ context.Context, r io.Reader) (string, int64, error) {
	content, err := io.ReadAll(r)
	return blob.KeyOf(content), int64(len(content)), err
}

func (b discardedBlobs) PutFile(ctx context.Context, f *os.File, _ int) (string, int64, error) {
	return b.Put(ctx, f)
}

func (discardedBlobs) Hold(context.Context, []string) error { return nil }

// functionRunner calls a function in place of a process.
type functionRunner struct {
	Runner
	function func(protocol.Job, protocol.Caller)
}

func (r functionRunner) Run(job protocol.Job, host protocol.Caller) error {
	go r.function(job, host)
	return nil
}

func TestFunctionPollStoresFilesAndRedactsSecrets(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "order.csv")
	if err := os.WriteFile(file, []byte("content"), 0o600); err != nil {
		t.Fatal(err)
	}
	released := make(chan struct{})
	function := func(job protocol.Job, host protocol.Caller) {
		uploaded := make(chan string)
		host.UploadBlob(file, func(key string, _ error) { uploaded <- key })
		entries := map[string]json.RawMessage{"order.csv": []byte(`["` + <-uploaded + `",0,{}]`)}
		host.PersistAsset(protocol.AssetRequest{Entries: entries}, func(protocol.AssetReply, error) {})
		argument := protocol.Inline([]byte(`"` + job.Secrets["TOKEN"] + `"`))
		host.Submit(protocol.SubmitRequest{Arguments: []protocol.Value{argument}}, func(protocol.SubmitReply, error) {})
		host.Log(levelWarning, new("using "+job.Secrets["TOKEN"]), nil)
		host.Result(protocol.Result{})
		host.ReleaseFiles(func() { close(released) })
		host.Terminated()
	}
	a := New(Config{
		Runner: functionRunner{function: function},
		Values: values.Store{Blobs: discardedBlobs{}},
		Log:    hclog.NewNullLogger(),
	})
	if err := a.useKeys(make([]byte, 32)); err != nil { // they arrive after the poller was created
		t.Fatal(err)
	}
	var found *triggers.NoteFound
	leader := polls.Leader{Session: "S", Submit: func(_ context.Context, r core.Request) error {
		found = r.(*triggers.NoteFound)
		return nil
	}}
	request := &wire.Poll{
		Source:  state.Source{Kind: state.SourceFunction},
		Secrets: []wire.Secret{{Name: "TOKEN", Value: "canary-7391"}},
	}
	result := a.poller.Poll(t.Context(), request, leader)
	<-released
	if result.Error != "" || !slices.Equal(result.Notes, []string{"using ***"}) {
		t.Fatalf("the result is %+v", result)
	}
	if found.Session != "S" || len(found.Found) != 1 || len(found.Assets) != 1 || found.Assets[0].Size != 7 {
		t.Fatalf("the request is %+v", found)
	}
	if argument := found.Found[0].Argument; string(argument.Data) != `"***"` || argument.Sealed == nil {
		t.Errorf("the argument is %+v", argument)
	}
}
