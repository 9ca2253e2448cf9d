package bind

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestListsInForms(t *testing.T) {
	t.Parallel()
	const intList, stringList = `{"type":"array","items":{"type":"integer"}}`, `{"anyOf":[{"type":"array","items":{"type":"string"}},{"type":"null"}]}`
	for _, c := range [][3]string{{intList, "1", "[1]"}, {intList, "1 2", "[1,2]"}, {stringList, "1", `["1"]`}, {stringList, "a b", `["a","b"]`}, {"", "a b", `["a","b"]`}} {
		if a, err := FromForm(apitype.Parameter{Schema: json.RawMessage(c[0])}, strings.Fields(c[1])); err != nil || string(a.Text) != c[2] {
			t.Errorf("%s for %s: %s, %v", c[1], c[0], a.Text, err)
		}
	}
}
