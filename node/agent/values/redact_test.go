package values

import (
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/google/go-cmp/cmp"
)

// scopeWithSecrets returns a scope that has the given secrets, and keeps its blobs in a directory.
func scopeWithSecrets(t *testing.T, secrets ...string) *Scope {
	t.Helper()
	v, err := vault.New(make([]byte, 32))
	if err != nil {
		t.Fatal(err)
	}
	s := &Scope{Store: Store{Blobs: dirBlobs(t.TempDir())}, Vault: func() *vault.Vault { return v }}
	s.addSecrets(secrets...)
	return s
}

// Users see values with the secrets masked, and tasks receive the originals. A task that receives
// such a value masks its secrets too.
func TestValuesWithSecrets(t *testing.T) {
	t.Parallel()
	const canary = "canary-7391"
	pickled := base64.StdEncoding.EncodeToString([]byte("pickled " + canary))
	file := filepath.Join(t.TempDir(), "value")
	long := `["` + strings.Repeat(canary+" ", 10_000) + `"]`
	if err := os.WriteFile(file, []byte(long), 0o600); err != nil {
		t.Fatal(err)
	}
	reference := json.RawMessage(`["execution","R:1:1","m","t"]`)
	for name, v := range map[string]protocol.Value{
		"small":       {Type: "inline", Value: json.RawMessage(`{"a":"` + canary + `"}`), References: []json.RawMessage{reference}},
		"exact":       {Type: "inline", Value: json.RawMessage(`"x"`), Pickled: pickled, Key: "k"},
		"in a file":   {Type: "file", Path: file},
		"as a number": {Type: "inline", Value: json.RawMessage(`12345678`)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			producer := scopeWithSecrets(t, canary, "12345678")
			consumer := scopeWithSecrets(t)
			stored, err := producer.StoreValue(t.Context(), &v)
			if err != nil {
				t.Fatal(err)
			}
			text, _ := json.Marshal(stored)
			if stored.Sealed == nil || strings.Contains(string(text)+string(stored.Data), canary) || strings.Contains(string(stored.Data), "12345678") || stored.Pickle != "" {
				t.Errorf("stored as %s", text)
			}
			consumer.Store = producer.Store
			got, err := consumer.LoadValue(t.Context(), &stored)
			if err != nil {
				t.Fatal(err)
			}
			want, _ := producer.Store.readJSON(&v)
			if diff := cmp.Diff(string(want), string(got.Value)); diff != "" || got.Pickled != v.Pickled || len(got.References) != len(v.References) {
				t.Error(diff, got.References)
			}
			if consumer.mask.Load().Text(canary) != "***" || !got.Secret {
				t.Error("the consumer of the value does not mask its secret")
			}
			second, err := producer.StoreValue(t.Context(), &v)
			if err != nil || second.Key != stored.Key || second.Key == "" {
				t.Errorf("equal values have the keys %s and %s, %v", stored.Key, second.Key, err)
			}
		})
	}
	plain := protocol.Inline(json.RawMessage(`{"a":1}`))
	stored, err := scopeWithSecrets(t, canary).StoreValue(t.Context(), &plain)
	if err != nil || stored.Sealed != nil || string(stored.Data) != `{"a":1}` {
		t.Errorf("%+v, %v", stored, err)
	}
}

// A task's file is read with the permissions of the task's user, even when it is scanned for
// secrets.
func TestValuesInUnreadableFiles(t *testing.T) {
	t.Parallel()
	e := scopeWithSecrets(t, "canary-7391")
	checkRefused := func(path string) {
		t.Helper()
		fragment, _ := json.Marshal([]any{"fragment", state.FormatValuePickle, path, 1, nil})
		for _, v := range []protocol.Value{{Type: "file", Path: path}, {Type: "inline", Value: json.RawMessage(`"canary-7391"`), References: []json.RawMessage{fragment}}} {
			if stored, err := e.StoreValue(t.Context(), &v); err == nil || stored.Sealed != nil {
				t.Errorf("%s was read for a value of type %s", path, v.Type)
			}
		}
	}
	checkRefused(os.DevNull)
	if os.Getuid() != 0 {
		return // only root can act as another user
	}
	file := filepath.Join(t.TempDir(), "mesh-secret")
	if err := os.WriteFile(file, []byte(`"canary-7391"`), 0o600); err != nil {
		t.Fatal(err)
	}
	e.Store.User = &confine.User{Name: "nobody", UID: 65534, GID: 65534}
	checkRefused(file)
}
