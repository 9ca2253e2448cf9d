package preview

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestArguments(t *testing.T) {
	t.Parallel()
	data := func(text string) state.Value { return state.Value{Data: []byte(text)} }
	asset := state.Value{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: state.KindAsset, ID: "A1", Name: "raw"}}}
	for want, arguments := range map[string][]state.Value{
		``:                                  nil,
		`30, "<eu>", 1.50`:                  {data("30"), data(`"<eu>"`), data("1.50")},
		`{"a": [1, null], 2: (true, {3})}`:  {data(`{"type":"dict","items":["a",[1,null],2,{"type":"tuple","items":[true,{"type":"set","items":[3]}]}]}`)},
		`2026-12-24, 1.5`:                   {data(`{"type":"date","value":"2026-12-24"}`), data(`{"type":"duration","value":1.5}`)},
		`PosixPath('b'), …`:                 {data(`{"type":"ref","index":0,"text":"PosixPath('b')"}`), data(`{"type":"ref","index":0}`)},
		`raw, …, …`:                         {asset, {BlobKey: "k"}, data("not json")},
		`1`:                                 {data("1"), data(`{"type":"default"}`), data(`{"type":"default"}`)},
		`default, 2`:                        {data(`{"type":"default"}`), data("2")},
		`"` + strings.Repeat("ä", 78) + `…`: {data(`"` + strings.Repeat("ä", 200) + `"`)},
	} {
		if got := Arguments(arguments); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestScalar(t *testing.T) {
	t.Parallel()
	for data, want := range map[string]string{
		`"b.csv"`: `"b.csv"`, `3`: `3`, `{"type":"date","value":"2026-12-24"}`: `2026-12-24`, `{"type":"ref","index":0,"text":"Color.RED"}`: `Color.RED`,
		`[1]`: `…`, `{"type":"dict","items":["password","x"]}`: `…`, `"` + strings.Repeat("x", 70) + `"`: `…`, `"/` + strings.Repeat("x", 70) + `.csv"`: `"/` + strings.Repeat("x", 13) + "…" + strings.Repeat("x", 39) + `.csv"`, ``: `…`,
	} {
		if got := Scalar(&state.Value{Data: []byte(data)}); got != want {
			t.Errorf("%s: %q, want %q", data, got, want)
		}
	}
}

func TestLabel(t *testing.T) {
	t.Parallel()
	arguments := []state.Value{{Data: []byte(`"/srv/shops/berlin/data/2026-12-24/store_19.csv"`)}, {Data: []byte("3")}, {Data: []byte(`{"type":"default"}`)}}
	if got, want := Label(arguments), `"/srv/shop…data/2026-12-24/store_19.csv", 3`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestLongRecordsAreLabeledByName(t *testing.T) {
	t.Parallel()
	long := `"notes","` + strings.Repeat("x", 200) + `"`
	for data, want := range map[string]string{
		`{"type":"dict","items":["id",7,` + long + `,"name","Ann \"A\""]}`:               `"name": "Ann \"A\"", …`,
		`{"type":"dict","items":[` + long + `,"order_id",7]}`:                            `"order_id": 7, …`,
		`{"type":"dict","items":["name","Ann","age",7]}`:                                 `{"name": "Ann", "age": 7}`,
		`{"type":"ref","index":0,"text":"Store(region='north-west', id=19, open=True)"}`: `id=19, …`,
		`{"type":"dict","items":["filename","a",` + long + `]}`:                          `"filename": "a", …`,
	} {
		if got := Label([]state.Value{{Data: []byte(data)}}); got != want {
			t.Errorf("%s: %s, want %s", data, got, want)
		}
	}
}

// The limit is what earlier steps have left, so it can be any number.
func TestSearchTextWithAnyLimit(t *testing.T) {
	t.Parallel()
	for _, data := range []string{`"größer"`, `["größer"]`, `{"type":"dict","items":["größer","größer"]}`} {
		for limit := range 20 {
			text := SearchText([]state.Value{{Data: []byte(data)}}, limit)
			if text == "" || strings.ToValidUTF8(text, "") != text {
				t.Errorf("%s within %d bytes: got %q", data, limit, text)
			}
		}
	}
}
