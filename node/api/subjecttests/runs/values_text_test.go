package runs

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestParseValue(t *testing.T) {
	t.Parallel()
	_, s, _, _ := apitest.NodeWithInputs(t)
	for _, tt := range []struct {
		text   string
		status int
		want   string
	}{
		{"false", 200, `"json":"false"`},
		{"paid 500", 200, `"json":"\"paid 500\""`},
		{"False", 400, "in JSON, write false"},
		{"None", 400, "in JSON, write null"},
		{"{'a': 1}", 400, `keys: {\"a\"`},
	} {
		body, err := json.Marshal(apitype.ParseValueRequest{Text: tt.text})
		if err != nil {
			t.Fatal(err)
		}
		got := apitest.DoRequest(s, "POST", "/api/parse_value", string(body))
		if got.Code != tt.status || !strings.Contains(got.Body.String(), tt.want) {
			t.Errorf("%s: got %d %s, want %d with %s", tt.text, got.Code, got.Body, tt.status, tt.want)
		}
	}
}
