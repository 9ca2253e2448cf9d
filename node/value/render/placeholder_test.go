package render

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestHasPlaceholder(t *testing.T) {
	key := strings.Repeat("a", 64)
	r := Renderer{References: []apitype.Reference{
		{Type: "fragment", Format: "pickle", BlobKey: key, Size: 9, Metadata: []byte(`{"type":"list"}`)},
		{Type: "fragment", Format: "bytes", BlobKey: key},
		{Type: "asset", AssetID: "A1"},
	}}
	for data, want := range map[string]bool{
		`{"type":"ref","index":0,"text":"[1]"}`:                    true,
		`{"rows":[1,{"type":"ref","index":1}]}`:                    true,
		`[{"type":"ref","index":2}]`:                               true,
		`{"blob":"a.csv","format":"csv","bytes":9}`:                false,
		`{"asset":"pump","bytes":9}`:                               false,
		`{"blob":"` + key + `","format":"csv","bytes":9,"page":1}`: false,
	} {
		text, err := r.Render([]byte(data))
		if got := HasPlaceholder(text); err != nil || got != want {
			t.Errorf("HasPlaceholder(%s) = %v, want %v (error: %v)", text, got, want, err)
		}
	}
}
