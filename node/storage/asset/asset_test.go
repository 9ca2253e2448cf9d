package asset

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func list(paths ...string) List {
	l := List{Entries: map[string]Entry{}}
	for i, p := range paths {
		l.Entries[p] = Entry{BlobKey: strings.Repeat("ab", 32), Size: int64(i)}
	}
	return l
}

func TestEquivalentListsEncodeIdentically(t *testing.T) {
	name := "n"
	first := List{Name: &name, Entries: map[string]Entry{}}
	err := json.Unmarshal([]byte(`{"b/x":["k",3,{"z":1.50,"a":"<"}],"a":["l",2]}`), &first.Entries)
	if err != nil {
		t.Fatal(err)
	}
	second := List{Name: &name, Entries: map[string]Entry{}}
	if err := json.Unmarshal([]byte(`{"a":["l",2,{}], "b/x":["k",3,{"a":"\u003c","z":1.50}]}`), &second.Entries); err != nil {
		t.Fatal(err)
	}
	a, errA := Encode(first)
	b, errB := Encode(second)
	if errA != nil || errB != nil || string(a) != string(b) {
		t.Fatalf("%s %v\n%s %v", a, errA, b, errB)
	}
	decoded, err := Decode(a)
	if err != nil || decoded.Size() != 5 || *decoded.Name != "n" || fmt.Sprint(decoded.Entries["b/x"].Metadata["z"]) != "1.50" {
		t.Errorf("%+v %v", decoded, err)
	}
}

func TestInvalidAssetsAreRefused(t *testing.T) {
	filler := "x"
	for name, l := range map[string]List{
		"empty":                           list(),
		"absolute":                        list("/a"),
		"path traversal":                  list("a/../../b"),
		"parent":                          list(".."),
		"not clean":                       list("a//b"),
		"dot":                             list("./a"),
		"empty path":                      list(""),
		"NUL":                             list("a\x00b"),
		"file as directory":               list("a", "a/b"),
		"file as directory, not adjacent": list("a", "a b", "a-", "a/b"),
		"long path":                       list(strings.Repeat(filler, maxPath+1)),
		"negative size":                   {Entries: map[string]Entry{"a": {Size: -1}}},
		"large metadata":                  {Entries: map[string]Entry{"a": {Metadata: map[string]any{"m": strings.Repeat(filler, maxMetadata)}}}},
	} {
		if encoded, err := Encode(l); err == nil {
			t.Errorf("%s: encoded as %s", name, encoded)
		}
	}
	for _, l := range []List{list("a"), list("..a"), list("a b/c", "a/c", "a-"), list("...")} {
		if _, err := Encode(l); err != nil {
			t.Error(err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"name":"n","entries":{"a/b":["00",3,{"type":"text/plain"}]}}`))
	f.Add([]byte(`{"entries":{"..":[]}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		l, err := Decode(data)
		if err != nil {
			return
		}
		encoded, err := Encode(l)
		if err != nil {
			t.Fatalf("a decoded list cannot be encoded: %v", err)
		}
		if decoded, err := Decode(encoded); err != nil || len(decoded.Entries) != len(l.Entries) {
			t.Fatalf("%s: %v", encoded, err)
		}
	})
}
