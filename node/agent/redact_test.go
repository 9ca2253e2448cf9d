package agent

import (
	"encoding/base64"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/google/go-cmp/cmp"
)

// executionWithSecrets returns an execution that has the given secrets, on an agent with in-memory
// blobs.
func executionWithSecrets(t *testing.T, secrets ...string) *execution {
	t.Helper()
	v, err := vault.New(make([]byte, 32))
	if err != nil {
		t.Fatal(err)
	}
	a := New(Config{Values: Values{Blobs: dirBlobs(t.TempDir())}})
	a.vault.Store(v)
	e := &execution{a: a, ctx: t.Context(), assign: &wire.Assign{}}
	e.addSecrets(secrets...)
	return e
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
	for name, v := range map[string]pyexec.Value{
		"small":       {Type: "inline", Value: json.RawMessage(`{"a":"` + canary + `"}`), References: []json.RawMessage{reference}},
		"exact":       {Type: "inline", Value: json.RawMessage(`"x"`), Pickled: pickled, Key: "k"},
		"in a file":   {Type: "file", Path: file},
		"as a number": {Type: "inline", Value: json.RawMessage(`12345678`)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			producer, consumer := executionWithSecrets(t, canary, "12345678"), executionWithSecrets(t)
			stored, err := producer.storeValue(t.Context(), &v)
			if err != nil {
				t.Fatal(err)
			}
			text, _ := json.Marshal(stored)
			if stored.Sealed == nil || strings.Contains(string(text)+string(stored.Data), canary) || strings.Contains(string(stored.Data), "12345678") || stored.Pickle != "" {
				t.Errorf("stored as %s", text)
			}
			consumer.a = producer.a
			got, err := consumer.loadValue(t.Context(), &stored)
			if err != nil {
				t.Fatal(err)
			}
			want, _ := producer.a.Values.readJSON(&v)
			if diff := cmp.Diff(string(want), string(got.Value)); diff != "" || got.Pickled != v.Pickled || len(got.References) != len(v.References) {
				t.Error(diff, got.References)
			}
			if consumer.mask.Load().Text(canary) != "***" || !got.Secret {
				t.Error("the consumer of the value does not mask its secret")
			}
			second, err := producer.storeValue(t.Context(), &v)
			if err != nil || second.Key != stored.Key || second.Key == "" {
				t.Errorf("equal values have the keys %s and %s, %v", stored.Key, second.Key, err)
			}
		})
	}
	plain := pyexec.Inline(json.RawMessage(`{"a":1}`))
	if stored, err := executionWithSecrets(t, canary).storeValue(t.Context(), &plain); err != nil || stored.Sealed != nil || string(stored.Data) != `{"a":1}` {
		t.Errorf("%+v, %v", stored, err)
	}
}

// A task's file is read with the permissions of the task's user, even when it is scanned for
// secrets.
func TestValuesInUnreadableFiles(t *testing.T) {
	t.Parallel()
	e := executionWithSecrets(t, "canary-7391")
	checkRefused := func(path string) {
		t.Helper()
		fragment, _ := json.Marshal([]any{"fragment", state.FormatValuePickle, path, 1, nil})
		for _, v := range []pyexec.Value{{Type: "file", Path: path}, {Type: "inline", Value: json.RawMessage(`"canary-7391"`), References: []json.RawMessage{fragment}}} {
			if stored, err := e.storeValue(t.Context(), &v); err == nil || stored.Sealed != nil {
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
	e.a.Values.User = &confine.User{Name: "nobody", UID: 65534, GID: 65534}
	checkRefused(file)
}

func TestErrorsWithSecrets(t *testing.T) {
	t.Parallel()
	const canary = "canary-7391"
	e := executionWithSecrets(t, canary)
	original := &pyexec.Error{Type: "E", Message: "no " + canary, Pickled: base64.StdEncoding.EncodeToString([]byte(canary)),
		Frames: []pyexec.Frame{{File: "f.py", Line: 1, Name: "n", Code: `connect("` + canary + `")`}}}
	got, err := e.result(e.ctx, pyexec.Result{Error: original})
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
		v := pyexec.Value{Type: "inline", Value: json.RawMessage(`["canary-7391"]`), Key: key}
		plain, plainErr := executionWithSecrets(t).storeValue(t.Context(), &v)
		masked, err := executionWithSecrets(t, `{"password":"canary-7391"}`).storeValue(t.Context(), &v)
		if plainErr != nil || err != nil {
			t.Fatal(plainErr, err)
		}
		if string(masked.Data) != `["***"]` || masked.Sealed == nil || argumentKey(masked) != argumentKey(plain) {
			t.Errorf("stored as %+v, and without the secret as %+v", masked, plain)
		}
	}
}
