package bind

import (
	"bytes"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestWrap(t *testing.T) {
	t.Parallel()
	tests := []struct{ in, want string }{
		{`1`, `1`},
		{` 3.0 `, `3.0`},
		{`-0.10e+5`, `-0.10e+5`},
		{`123456789012345678901234567890`, `123456789012345678901234567890`},
		{`"J\u006fe\ud800"`, `"J\u006fe\ud800"`},
		{`"}],{\"\\"`, `"}],{\"\\"`},
		{`[ 1 , "a" ,null,true, [ ] ]`, `[1,"a",null,true,[]]`},
		{`{}`, `{"type":"dict","items":[]}`},
		{`{"b": 1, "a" : {"z":[{"y":2.50}]}}`, `{"type":"dict","items":["b",1,"a",{"type":"dict","items":["z",[{"type":"dict","items":["y",2.50]}]]}]}`},
		{`{"a":1,"\u0061":2,"b":0,"a":3}`, `{"type":"dict","items":["a",3,"b",0]}`},
		{`{"type":"dict","items":[]}`, `{"type":"dict","items":["type","dict","items",[]]}`},
		{`{"é":1,"<":"&"}`, `{"type":"dict","items":["é",1,"<","&"]}`},
	}
	for _, tt := range tests {
		got, err := FromJSON([]byte(tt.in))
		if err != nil || string(got.Text) != tt.want {
			t.Errorf("%s: %s %v, want %s", tt.in, got.Text, err, tt.want)
		}
	}
	for _, bad := range []string{``, ` `, `{`, `joe`, `NaN`, `01`, `[1,]`, `{"a"}`, `1 2`, "\"\x01\"", `{a:1}`} {
		if _, err := FromJSON([]byte(bad)); err != errNotJSON {
			t.Errorf("%q: %v", bad, err)
		}
	}
	for depth, want := range map[int]error{maxDepth: nil, maxDepth + 2: errTooDeep} {
		if _, err := FromJSON([]byte(strings.Repeat("[", depth) + strings.Repeat("]", depth))); err != want {
			t.Errorf("depth %d: %v", depth, err)
		}
		if _, err := FromJSON([]byte(strings.Repeat(`{"a":`, depth) + "1" + strings.Repeat("}", depth))); err != want {
			t.Errorf("objects of depth %d: %v", depth, err)
		}
	}
}

// This test uses the Python package's test vectors: an argument from another program has the same
// encoding and key as in a call from Python.
func TestVectorsFromJSON(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile("../../../pyexec/sdk/tests/vectors.json")
	if err != nil {
		t.Fatal(err)
	}
	var vectors []struct {
		JSON, Key string
		Value     json.RawMessage
	}
	if err := json.Unmarshal(data, &vectors); err != nil {
		t.Fatal(err)
	}
	checked := 0
	for _, v := range vectors {
		if v.JSON == "" {
			continue
		}
		checked++
		var want bytes.Buffer
		if err := json.Compact(&want, v.Value); err != nil {
			t.Fatal(err)
		}
		if got, err := FromJSON([]byte(v.JSON)); err != nil || string(got.Text) != want.String() || got.Key != v.Key {
			t.Errorf("%s: %s with key %s, %v; want %s with key %s", v.JSON, got.Text, got.Key, err, want.String(), v.Key)
		}
	}
	if checked < 3 {
		t.Errorf("only %d vectors have a JSON form", checked)
	}
}

// unwrap is the inverse of wrap for decoded JSON.
func unwrap(v any) any {
	switch v := v.(type) {
	case []any:
		for i := range v {
			v[i] = unwrap(v[i])
		}
	case map[string]any:
		out, items := map[string]any{}, v["items"].([]any)
		for i := 0; i < len(items); i += 2 {
			out[items[i].(string)] = unwrap(items[i+1])
		}
		return out
	}
	return v
}

func decodeExact(t *testing.T, text []byte) (v any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return v
}

// The output is JSON without plain objects, and is equivalent to the input.
func FuzzWrap(f *testing.F) {
	for _, seed := range []string{`1`, `{"a":[1.0,{"b":null}]}`, `"\ud800"`, `[[{}]]`, `{"a":1,"a":2}`, `{`, ` {"é" : "\"}" } `} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, in string) {
		got, err := FromJSON([]byte(in))
		if err != nil {
			if json.Valid([]byte(in)) && err != errTooDeep {
				t.Fatal(err)
			}
			return
		}
		if diff := cmp.Diff(decodeExact(t, []byte(in)), unwrap(decodeExact(t, got.Text))); diff != "" {
			t.Fatal(diff)
		}
	})
}
