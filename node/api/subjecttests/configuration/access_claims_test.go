package configuration

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/coflux-mesh/coflux/node/api/apitest"
)

func TestGrantsDependOnExactClaims(t *testing.T) {
	t.Parallel()
	_, s, adminToken := withTokens(t)
	key := edKey(t, "a")
	i := newIssuer(t, key)
	i.add(s, adminToken, `"audiences":["mesh"],"grants":[
		{"role":"admin","claim":"runner","value":"9007199254740993"},
		{"role":"submit","claim":"runner","value":"12270807"},
		{"role":"read","claim":"groups","value":"contractors"},
		{"role":"submit","workspaces":["{realm.spaces}"],"claim":"kind","value":"ci"},
		{"role":"operate","claim":"kind","value":"staff"}]`)
	for claims, want := range map[string]string{
		`{"runner":9007199254740993}`: `"role":"admin"`,
		`{"runner":12270807}`:         `"role":"submit"`,
		`{"runner":1.2270807e7}`:      `"role":"submit"`,
		`{"runner":9007199254740992}`: `with groups=[\"dev\" \"ops\"] and no kind and no realm.spaces and runner=[\"9007199254740992\"]`,

		`{"kind":"staff","groups":null}`:                                     `"role":"operate"`,
		`{"kind":"staff","groups":null,"_claim_names":{"groups":"src1"}}`:    "the claim groups, which",
		`{"kind":"staff","groups":null,"hasgroups":true}`:                    "the claim groups, which",
		`{"kind":"staff","_claim_names":{"groups":"src1","realm":"src1"}}`:   `"role":"operate"`,
		`{"kind":"ci","_claim_names":{"realm":"src1"}}`:                      "the claim realm.spaces, which",
		`{"runner":12270807,"groups":null,"_claim_names":{"groups":"src1"}}`: `"role":"submit"`,
	} {
		overrides := map[string]any{"_claim_sources": json.RawMessage(`{"src1":{"endpoint":"http://127.0.0.1:1"}}`)}
		decoder := json.NewDecoder(strings.NewReader(claims))
		decoder.UseNumber()
		if err := decoder.Decode(&overrides); err != nil {
			t.Fatal(err)
		}
		token := i.sign(key.Key, "a", jose.EdDSA, overrides)
		got := apitest.DoRequest(s, "GET", "/api/discover", "", bearerHeader(token)...).Body.String()
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", claims, got, want)
		}
	}
}
