package values

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// The Python package's test vectors round-trip through the state with their JSON text and fragment
// contents unchanged.
func TestVectorsRoundTripThroughState(t *testing.T) {
	t.Parallel()
	raw, err := os.ReadFile("../../../pyexec/sdk/tests/vectors.json")
	if err != nil {
		t.Fatal(err)
	}
	var vectors []struct {
		Python     string            `json:"python"`
		Key        string            `json:"key"`
		Value      json.RawMessage   `json:"value"`
		References []json.RawMessage `json:"references"`
	}
	if err := json.Unmarshal(raw, &vectors); err != nil || len(vectors) == 0 {
		t.Fatalf("%d vectors: %v", len(vectors), err)
	}
	v := Store{Blobs: dirBlobs(t.TempDir())}
	for _, c := range vectors {
		in := protocol.Inline(c.Value)
		in.Key, in.Pickled = c.Key, "gASILg=="
		for _, ref := range c.References {
			in.References = append(in.References, mapFragment(t, ref, func(content string) string {
				data, err := hex.DecodeString(content)
				if err != nil {
					t.Fatal(err)
				}
				path := filepath.Join(t.TempDir(), "fragment")
				if err := os.WriteFile(path, data, 0o600); err != nil {
					t.Fatal(err)
				}
				return path
			}))
		}
		stored, err := v.ToState(t.Context(), &in)
		if err != nil {
			t.Fatalf("%s: %v", c.Python, err)
		}
		out, err := v.ToPython(t.Context(), &stored)
		if err != nil {
			t.Fatalf("%s: %v", c.Python, err)
		}
		if stored.Key != c.Key || out.Pickled != in.Pickled {
			t.Errorf("%s: the key %q became %q, the pickled form is %q", c.Python, c.Key, stored.Key, out.Pickled)
		}
		if string(out.Value) != string(c.Value) {
			t.Errorf("%s: %s became %s", c.Python, c.Value, out.Value)
		}
		for i, ref := range out.References {
			got := mapFragment(t, ref, func(path string) string {
				data, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				return hex.EncodeToString(data)
			})
			var want bytes.Buffer
			if err := json.Compact(&want, c.References[i]); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want.String(), string(got)); diff != "" {
				t.Errorf("%s: %s", c.Python, diff)
			}
		}
		if len(out.References) != len(c.References) {
			t.Errorf("%s: %d references", c.Python, len(out.References))
		}
	}
}

// mapFragment applies fn to the third element of a fragment reference. Other references keep their
// elements.
func mapFragment(t *testing.T, ref json.RawMessage, fn func(string) string) json.RawMessage {
	t.Helper()
	var parts []any
	if err := json.Unmarshal(ref, &parts); err != nil {
		t.Fatal(err)
	}
	if parts[0] == "fragment" {
		parts[2] = fn(parts[2].(string))
	}
	out, err := json.Marshal(parts)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestInvalidReferences(t *testing.T) {
	t.Parallel()
	v := Store{Blobs: dirBlobs(t.TempDir())}
	file := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ ref, want string }{
		{`5`, "5 is not a reference"},
		{`["execution"]`, "is not a reference"},
		{`["execution",5]`, "has no execution id"},
		{`["input",5]`, "has no input id"},
		{`["blob","A1",null,1,2]`, `unknown reference kind "blob"`},
		{`["fragment","bytes"]`, "is not a fragment"},
		{`["fragment","bytes",7,1,{}]`, "is not a fragment"},
		{`["fragment","bytes","/no/such/file",1,{}]`, "open a fragment's file: open /no/such/file"},
		{`["fragment","bytes","` + file + `",0,{"x":"` + strings.Repeat("x", maxMetadata) + `"}]`, "exceeds 4096 bytes"},
	} {
		in := protocol.Inline([]byte(`{"type":"ref","index":0}`))
		in.References = []json.RawMessage{json.RawMessage(c.ref)}
		_, err := v.ToState(t.Context(), &in)
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.HasPrefix(err.Error(), "reference 0: ") {
			t.Errorf("%.60s: %v", c.ref, err)
		}
	}
	long := protocol.Inline([]byte("1"))
	long.Pickled = strings.Repeat("x", maxPickled+1)
	if _, err := v.ToState(t.Context(), &long); err == nil || !strings.Contains(err.Error(), "its pickled form") {
		t.Errorf("oversized pickled form: %v", err)
	}
	in := protocol.Inline([]byte(`{"type":"ref","index":0}`))
	in.References = []json.RawMessage{json.RawMessage(`["fragment","bytes","` + file + `",0,null]`)}
	if stored, err := v.ToState(t.Context(), &in); err != nil || stored.References[0].Metadata != nil {
		t.Errorf("%+v %v", stored, err)
	}
}

func TestFragmentsKeepTheirOrderAndAGraphReplacesTheInlinePickle(t *testing.T) {
	t.Parallel()
	v := Store{Blobs: dirBlobs(t.TempDir())}
	dir := t.TempDir()
	in := protocol.Value{Type: "inline", Pickled: "gASILg=="}
	const count = 3 * maxParallelFragments
	for i := range count {
		f := protocol.Fragment{Format: "bytes", Path: filepath.Join(dir, strconv.Itoa(i/2))}
		if i == count-1 {
			f.Format, f.Metadata = state.FormatValuePickle, []byte(`{"layout":{"extra":true,"graph":true}}`)
		}
		raw, err := f.Reference()
		if err := errors.Join(err, os.WriteFile(f.Path, make([]byte, i/2), 0o600)); err != nil {
			t.Fatal(err)
		}
		in.References = append(in.References, raw)
	}
	stored, err := v.ToState(t.Context(), &in)
	if err != nil || stored.Pickle != "" {
		t.Fatalf("pickle %q, error %v", stored.Pickle, err)
	}
	out, err := v.ToPython(t.Context(), &stored)
	if err != nil || len(out.References) != count {
		t.Fatal(out, err)
	}
	for i, raw := range out.References {
		if f, _ := protocol.ParseFragment(raw); f.Size != int64(i/2) {
			t.Errorf("reference %d is %s", i, raw)
		}
	}
	os.Remove(filepath.Join(dir, "3"))
	if _, err := v.ToState(t.Context(), &in); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("with a missing file: %v", err)
	}
}
