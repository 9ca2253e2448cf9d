package agent

import (
	"encoding/base64"
	"encoding/json"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/google/go-cmp/cmp"
)

// executionWithSecrets returns an execution that has the given secrets, and no blob store.
func executionWithSecrets(t *testing.T, secrets ...string) *execution {
	t.Helper()
	v, err := vault.New(make([]byte, 32))
	if err != nil {
		t.Fatal(err)
	}
	e := newIdleExecution(t)
	e.a.vault.Store(v)
	for _, secret := range secrets {
		if _, err := e.values.scope.UseSecrets([]wire.Secret{{Name: "SECRET", Value: secret}}, nil); err != nil {
			t.Fatal(err)
		}
	}
	return e
}

func TestErrorsWithSecrets(t *testing.T) {
	t.Parallel()
	const canary = "canary-7391"
	e := executionWithSecrets(t, canary)
	original := &protocol.Error{Type: "E", Message: "no " + canary, Pickled: base64.StdEncoding.EncodeToString([]byte(canary)),
		Frames: []protocol.Frame{{File: "f.py", Line: 1, Name: "n", Code: `connect("` + canary + `")`}}}
	got, err := e.values.result(e.ctx, protocol.Result{Error: original})
	want := state.Result{Type: state.ResultError, Error: &state.Error{Type: "E", Message: "no ***",
		Frames: []state.Frame{{File: "f.py", Line: 1, Name: "n", Code: `connect("***")`}}}}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Error(diff, err)
	}
	if original.Frames[0].Code != `connect("`+canary+`")` {
		t.Error("the original error was modified")
	}
}

// A replay must recognize the calls that were recorded before the fields of secrets were masked.
func TestMaskedFieldKeepsItsKey(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"", "sorted"} {
		v := protocol.Value{Type: "inline", Value: json.RawMessage(`["canary-7391"]`), Key: key}
		plain, plainErr := executionWithSecrets(t).values.scope.StoreValue(t.Context(), &v)
		masked, err := executionWithSecrets(t, `{"password":"canary-7391"}`).values.scope.StoreValue(t.Context(), &v)
		if plainErr != nil || err != nil {
			t.Fatal(plainErr, err)
		}
		if string(masked.Data) != `["***"]` || masked.Sealed == nil || argumentKey(masked) != argumentKey(plain) {
			t.Errorf("stored as %+v, and without the secret as %+v", masked, plain)
		}
	}
}
