package diff

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// describe compares two values whose blob keys are paths.
func describe(a, b state.Value) string {
	var lines []string
	for _, f := range Fields(a, b, func(key string) (string, error) { return key, nil }) {
		if f.Before != f.Now {
			f.Path += " " + f.Before + " " + f.Now
		}
		lines = append(lines, f.Path)
	}
	return strings.Join(lines, "; ")
}

func TestJSON(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{`1`, `1.0`, ` 1 1.0`},
		{`[1,[2,"a"]]`, `[1,[2,"b"],null]`, `[1][1] "a" "b"; [2] missing null`},
		{`{"type":"dict","items":["a",1,7,2,"c",3]}`, `{"type":"dict","items":[7,4,"a",1]}`, `[7] 2 4; ["c"] 3 missing`},
		{`[{"type":"date","value":"2026-01-01"}]`, `[{"type":"date","value":"2026-01-02"}]`, `[0] 2026-01-01 2026-01-02`},
		{`[{"type":"set","items":[1,2]}]`, `[{"type":"set","items":[1,3]}]`, `[0]`},
		{`[0,0,0,0,0]`, `[1,1,1,1,1]`, `[0] 0 1; [1] 0 1; [2] 0 1; [3] 0 1`},
		{`[{"type":"ref","index":9}]`, `[1]`, ``},
		{`invalid`, `1`, ``},
	} {
		if got := describe(state.Value{Data: []byte(c[0])}, state.Value{Data: []byte(c[1])}); got != c[2] {
			t.Errorf("%s and %s: %q, want %q", c[0], c[1], got, c[2])
		}
	}
}

const pickler = `
import collections, dataclasses, datetime, pickle, sys, uuid
from coflux._serialization._class_fields import header

@dataclasses.dataclass
class Plain:
    x: object
    _hidden: object = None

@dataclasses.dataclass(slots=True)
class Slots:
    x: object

@dataclasses.dataclass(slots=True, frozen=True)
class Frozen:
    x: object

Point = collections.namedtuple("Point", "x y")

def cycle(n):
    items = []
    items += items, n
    return items

for i, expression in enumerate(sys.argv[2:]):
    for n in 1, 2:
        with open(f"{sys.argv[1]}/{i}-{n}", "wb") as file:
            file.write(header([Frozen, Point]) + pickle.dumps(eval(expression), 5))
`

func TestPickles(t *testing.T) {
	t.Parallel()
	cases := [][2]string{
		{`[Plain(0), Plain([Plain(datetime.datetime(2026, 1, n))])]`, `[1].x[0].x`},
		{`Slots(Frozen(Point(0, uuid.UUID(int=n << 100))))`, `.x.x.y`},
		{`Plain(f"password{n}", {"password": n})`, `.x; ._hidden`},
		{`{"time": n / 3, "sk_4f9a77": bytes(n)}`, `["time"]; […]`},
		{`[{0, 8} if n == 1 else {8, 0}, frozenset([n]), None, True]`, `[1]`},
		{`cycle(n)`, `[1]`},
		{`[0] * n`, `[1] missing …`},
		{`[*map(Plain, range(5000)), Plain(-n)]`, `[5000].x`},
		{`["x" * 4_000_000] * 100_000 + [n]`, ``},
		{`[n] * 300_000`, ``},
	}
	dir := t.TempDir()
	python := exec.Command("python3", "-B", "-c", pickler, dir)
	python.Dir = "../../../pyexec/sdk"
	for _, c := range cases {
		python.Args = append(python.Args, c[0])
	}
	if out, err := python.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	value := func(i, n int) state.Value {
		return state.Value{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Format: "pickle", BlobKey: filepath.Join(dir, fmt.Sprint(i, "-", n))}}}
	}
	for i, c := range cases {
		if got := describe(value(i, 1), value(i, 2)); got != c[1] {
			t.Errorf("%s: %q, want %q", c[0], got, c[1])
		}
	}
	os.Remove(value(0, 1).References[0].BlobKey)
	if got := describe(value(0, 1), value(0, 2)); got != "" {
		t.Errorf("with a missing blob: %q", got)
	}
}

// Pickles come from user code. None may cause a panic, or have its values shown.
func FuzzPickles(f *testing.F) {
	f.Add([]byte("\x80\x05\x8c\x01m\x8c\x01C\x93)\x81\x94}(\x8c\x01x]h\x00a\x8c\x01y\x8f(K\x01\x90ub."), []byte("\x8c\x01m\x8c\x01C\x93)\x81N}\x8c\x01xK\x02s\x86b."))
	f.Add([]byte("](K\x01K\x00Q\x8a\x01\xffe."), []byte("](K\x02e."))
	f.Add([]byte(")\x94\x8f(K\x01K\x02\x90b."), []byte("(0t\x97"))
	f.Fuzz(func(t *testing.T, a, b []byte) {
		for _, field := range Fields(state.Value{Pickle: base64.StdEncoding.EncodeToString(a)}, state.Value{Pickle: base64.StdEncoding.EncodeToString(b)}, nil) {
			if shown := strings.NewReplacer("missing", "", "…", "").Replace(field.Before + field.Now); shown != "" {
				t.Errorf("%s shows %q", field.Path, shown)
			}
		}
	})
}
