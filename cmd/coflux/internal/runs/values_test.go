package runs

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/value/render"
)

// The output is JSON for any value, in the form that ValuesHelp documents.
func TestValuesAreJSON(t *testing.T) {
	t.Parallel()
	name := "n"
	refs := []client.Reference{
		{Type: "execution", ExecutionID: "R1:2:1", Module: "m", Target: "t"},
		{Type: "asset", AssetID: "A1", Asset: &client.AssetSummary{Name: &name, TotalCount: 2, TotalSize: 8}},
		{Type: "asset", AssetID: "A2", TotalCount: 1, TotalSize: 1536},
		{Type: "fragment", Format: "bytes", BlobKey: "k1", Size: 3},
		{Type: "input", InputID: "Rk7Q/i1"},
		{Type: "fragment", Format: "json", BlobKey: "model", Size: 3, Metadata: []byte(`{"model":"m.Order"}`)},
		{Type: "fragment", Format: "pickle", BlobKey: "nan", Size: 21, Metadata: []byte(`{"type":"float"}`)},
		{Type: "fragment", Format: "pickle", BlobKey: "k2", Size: 40, Metadata: []byte(`{"type":"Point"}`)},
	}
	blobs := map[string]string{"model": `{"b": 1, "a": "<\u202e>"}`, "nan": "\x80\x04\x95\x0a\x00G\x7f\xf8\x00\x00\x00\x00\x00\x00."}
	load := func(key string) ([]byte, error) { return []byte(blobs[key]), nil }
	ref := func(n int) string { return fmt.Sprintf(`{"type":"ref","index":%d}`, n) }
	long := strings.Repeat("x", 60)
	for in, want := range map[string]string{
		`null`: "null", `true`: "true", `"a\"b\n<é>"`: `"a\"b\n<é>"`, `3.0`: "3.0", `-0.50`: "-0.50", "\"\u202e\U000e0001\"": `"\u202e\udb40\udc01"`,
		`123456789012345678901234567890`: "123456789012345678901234567890",
		`[1, [2], "x"]`:                  `[1, [2], "x"]`,
		`[]`:                             "[]",
		`{"type":"dict","items":[]}`:     "{}",
		`{"type":"dict","items":["k",{"type":"dict","items":[1,2]}, null, 1, {"type":"tuple","items":[1,"a"]}, 2]}`: `{"k": {"1": 2}, "null": 1, "[1, \"a\"]": 2}`,
		`{"b":1,"a":null}`:                               `{"a": null, "b": 1}`,
		`{"type":"set","items":[]}`:                      "[]",
		`{"type":"set","items":[1,2]}`:                   "[1, 2]",
		`{"type":"tuple","items":[1,"a"]}`:               `[1, "a"]`,
		`{"type":"datetime","value":"2024-05-01T10:00"}`: `"2024-05-01T10:00"`,
		`{"type":"duration","value":93781.5}`:            "93781.5",
		`{"type":"decimal","value":"1.10"}`:              `"1.10"`,
		`["` + long + `", "` + long + `"]`:               `["` + long + `", "` + long + `"]`,
		`["` + long + `", {"a": "` + long + `"}]`:        "[\n  \"" + long + "\",\n  {\"a\": \"" + long + "\"}\n]",
		ref(0):             `{"execution": "R1:2:1", "target": "m/t"}`,
		ref(1):             `{"asset": "A1", "name": "n", "files": 2, "bytes": 8}`,
		ref(2):             `{"asset": "A2", "name": null, "files": 1, "bytes": 1536}`,
		ref(3):             `{"blob": "k1", "format": "bytes", "bytes": 3}`,
		ref(4):             `{"input": "Rk7Q/i1"}`,
		ref(5):             `{"b":1,"a":"<\u202e>"}`,
		`[` + ref(6) + `]`: `["NaN"]`,
		ref(7):             `{"blob": "k2", "format": "pickle", "type": "Point", "bytes": 40}`,
		ref(8):             "null",
		`{"type":"ref","index":7,"text":"Point(1)"}`: `{"blob": "k2", "format": "pickle", "type": "Point", "text": "Point(1)", "bytes": 40}`,
	} {
		got, err := (&render.Renderer{References: refs, Load: load}).Render([]byte(in))
		if err != nil || !json.Valid([]byte(got)) || cli.Printable(got) != got {
			t.Errorf("%s: %s is not printable JSON: %v", in, got, err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", in, diff)
		}
	}
}

func TestParseExecution(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]Execution{"R1": {Run: "R1"}, "R1:2": {Run: "R1", Step: 2}, "R1:2:3": {Run: "R1", Step: 2, Attempt: 3},
		"R1:load": {Run: "R1", Task: "load"}, "R1:load:3": {Run: "R1", Task: "load", Attempt: 3}} {
		if got, err := ParseExecution(in); err != nil || got != want {
			t.Errorf("%q: %v, %v", in, got, err)
		}
	}
	for _, in := range []string{"", ":1", "R1:", "R1:0", "R1:x y", "R1:1:1:1", "R1:-1", "R1/2", "R1:load:x"} {
		if got, err := ParseExecution(in); err == nil {
			t.Errorf("parseExecution(%q) = %v, want an error", in, got)
		}
	}
}

func TestPythonResultHint(t *testing.T) {
	t.Parallel()
	fragmentResult := &client.Result{Value: &client.Value{References: []client.Reference{{Type: "fragment"}}}}
	want := `JSON cannot fully represent this value; in Python: coflux.Client("localhost:7777").run("R1").result()`
	if got := values.PythonResultHint(&client.Result{Result: fragmentResult}, "localhost:7777", "R1"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := values.PythonResultHint(&client.Result{Value: &client.Value{}}, "localhost:7777", "R1"); got != "" {
		t.Errorf("got hint %q for plain JSON, want none", got)
	}
}

func TestPrintable(t *testing.T) {
	t.Parallel()
	if got, want := cli.Printable("a\x1b[31m\tb\nc\x00"), "a\\x1b[31m\tb\nc\\x00"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestExpiredRunsSayWhy(t *testing.T) {
	t.Parallel()
	for reason, want := range map[string]string{"it expired, because": "Cancelled: it expired, because", "cancelled by ann": "Cancelled"} {
		if got := FormatFailure(&client.Result{Type: client.ResultCancelled, Reason: reason}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
