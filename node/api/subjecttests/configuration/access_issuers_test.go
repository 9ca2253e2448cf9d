package configuration

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/go-jose/go-jose/v4"
)

// issuer is a fake issuer that publishes only its keys, like the issuer of Coflux 0.11.
type issuer struct {
	t        *testing.T
	url      string
	requests atomic.Int32
	keys     atomic.Pointer[jose.JSONWebKeySet]
}

func newIssuer(t *testing.T, keys ...jose.JSONWebKey) *issuer {
	i := &issuer{t: t}
	i.setKeys(keys...)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/.well-known/jwks.json" {
			http.NotFound(w, r)
			return
		}
		i.requests.Add(1)
		_ = json.NewEncoder(w).Encode(i.keys.Load())
	}))
	t.Cleanup(server.Close)
	i.url = server.URL
	return i
}

// setKeys replaces the keys that the issuer publishes.
func (i *issuer) setKeys(keys ...jose.JSONWebKey) {
	var set jose.JSONWebKeySet
	for _, k := range keys {
		set.Keys = append(set.Keys, k.Public())
	}
	i.keys.Store(&set)
}

func edKey(t *testing.T, id string) jose.JSONWebKey {
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return jose.JSONWebKey{Key: private, KeyID: id, Algorithm: "EdDSA"}
}

// sign returns a token for ann and this mesh that is valid for an hour. overrides replaces claims;
// a nil value removes the claim.
func (i *issuer) sign(key any, id string, algorithm jose.SignatureAlgorithm, overrides map[string]any) string {
	i.t.Helper()
	claims := map[string]any{"iss": i.url, "sub": "ann", "aud": "mesh", "exp": time.Now().Add(time.Hour).Unix(), "groups": []string{"dev", "ops"}}
	maps.Copy(claims, overrides)
	maps.DeleteFunc(claims, func(_ string, v any) bool { return v == nil })
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: jose.JSONWebKey{Key: key, KeyID: id}}, nil)
	if err != nil {
		i.t.Fatal(err)
	}
	payload, err := json.Marshal(claims)
	if err != nil {
		i.t.Fatal(err)
	}
	signed, err := signer.Sign(payload)
	if err != nil {
		i.t.Fatal(err)
	}
	token, err := signed.CompactSerialize()
	if err != nil {
		i.t.Fatal(err)
	}
	return token
}

func bearerHeader(token string) []string { return []string{"Authorization", "Bearer " + token} }

// withTokens returns a mesh that requires tokens, and an administrator's token.
func withTokens(t *testing.T) (m *apitest.MemoryNode, s *api.Server, adminToken string) {
	m = apitest.NewMemoryNode(t)
	open, _ := m.Server(nil)
	s = m.Serve(base.Config{Logger: open.Logger, NeedsToken: true})
	adminToken, _ = m.Token(core.RoleAdmin, 0, "*")
	return m, s, adminToken
}

func (i *issuer) add(s *api.Server, adminToken, extraFields string) {
	i.t.Helper()
	if resp := apitest.DoRequest(s, "POST", "/api/add_issuer", `{"url":"`+i.url+`",`+extraFields+`}`, bearerHeader(adminToken)...); resp.Code != 204 {
		i.t.Fatalf("%d %s", resp.Code, resp.Body)
	}
}

// Access requires a token that the issuer signed, that is for this mesh and that is currently
// valid.
func TestIssuerTokenValidation(t *testing.T) {
	t.Parallel()
	_, s, adminToken := withTokens(t)
	ed, otherKey := edKey(t, "a"), edKey(t, "a")
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	i := newIssuer(t, ed, jose.JSONWebKey{Key: private, KeyID: "r"})
	i.add(s, adminToken, `"audiences":["mesh","team:{host}"],"grants":[{"role":"read"}]`)
	public := x509.MarshalPKCS1PublicKey(private.Public().(*rsa.PublicKey))
	fromNow := func(d time.Duration) int64 { return time.Now().Add(d).Unix() }
	valid := i.sign(ed.Key, "a", jose.EdDSA, nil)
	unsigned := strings.Join([]string{"eyJhbGciOiJub25lIn0", strings.Split(valid, ".")[1], ""}, ".")
	for _, tt := range []struct {
		name, token string
		want        int
	}{
		{"valid", valid, 200},
		{"RSA", i.sign(private, "r", jose.RS256, nil), 200},
		{"no key ID", i.sign(ed.Key, "", jose.EdDSA, nil), 200},
		{"one of several audiences", i.sign(ed.Key, "a", jose.EdDSA, map[string]any{"aud": []string{"x", "mesh"}}), 200},
		{"the requested host", i.sign(ed.Key, "a", jose.EdDSA, map[string]any{"aud": "team:localhost:7777"}), 200},
		{"another host", i.sign(ed.Key, "a", jose.EdDSA, map[string]any{"aud": "team:localhost:7778"}), 401},
		{"another audience", i.sign(ed.Key, "a", jose.EdDSA, map[string]any{"aud": "mesh2"}), 401},
		{"no audience", i.sign(ed.Key, "a", jose.EdDSA, map[string]any{"aud": nil}), 401},
		{"expired", i.sign(ed.Key, "a", jose.EdDSA, map[string]any{"exp": fromNow(-time.Second)}), 401},
		{"no expiry", i.sign(ed.Key, "a", jose.EdDSA, map[string]any{"exp": nil}), 401},
		{"not yet valid", i.sign(ed.Key, "a", jose.EdDSA, map[string]any{"nbf": fromNow(time.Hour)}), 401},
		{"another issuer", i.sign(ed.Key, "a", jose.EdDSA, map[string]any{"iss": "https://evil.test"}), 401},
		{"no subject", i.sign(ed.Key, "a", jose.EdDSA, map[string]any{"sub": nil}), 401},
		{"different key with the same ID", i.sign(otherKey.Key, "a", jose.EdDSA, nil), 401},
		{"unknown key ID", i.sign(ed.Key, "b", jose.EdDSA, nil), 401},
		{"signed with the public key", i.sign(public, "r", jose.HS256, nil), 401},
		{"not signed", unsigned, 401},
		{"tampered content", strings.Replace(valid, ".", ".e30", 1), 401},
		{"three dots", valid + ".", 401},
		{"empty parts", "..", 401},
		{"oversized", valid + strings.Repeat("A", 20<<10), 401},
	} {
		resp := apitest.DoRequest(s, "GET", "/topics/workspaces", "", bearerHeader(tt.token)...)
		if resp.Code != tt.want {
			t.Errorf("%s: %d %s", tt.name, resp.Code, resp.Body)
		}
	}
}

// A new key is found immediately, but requests cannot make the node query the issuer repeatedly.
func TestIssuerKeyRotation(t *testing.T) {
	t.Parallel()
	m, s, adminToken := withTokens(t)
	old, next := edKey(t, "old"), edKey(t, "next")
	i := newIssuer(t, old)
	i.add(s, adminToken, `"audiences":["mesh"],"grants":[{"role":"read"}]`)
	i.setKeys(next)
	// A second node, which has not queried the issuer yet, fetches the new key. The first node then
	// reads the key from the state.
	other := m.Serve(base.Config{Logger: s.Logger, NeedsToken: true})
	for _, srv := range []*api.Server{other, s} {
		if resp := apitest.DoRequest(srv, "GET", "/topics/workspaces", "", bearerHeader(i.sign(next.Key, "next", jose.EdDSA, nil))...); resp.Code != 200 {
			t.Fatalf("%d %s", resp.Code, resp.Body)
		}
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/topics/workspaces", "", bearerHeader(i.sign(old.Key, "old", jose.EdDSA, nil))...), 401, "unauthorized", nil)
	requestsBefore := i.requests.Load()
	for range 20 {
		apitest.CheckRefusal(t, apitest.DoRequest(other, "GET", "/topics/workspaces", "", bearerHeader(i.sign(old.Key, "any", jose.EdDSA, nil))...), 401, "unauthorized", nil)
	}
	if got := i.requests.Load(); got != requestsBefore {
		t.Errorf("unknown keys caused %d more requests to the issuer", got-requestsBefore)
	}
}

// Keys from a file are sufficient, and the issuer is never contacted.
func TestIssuersWithoutNetwork(t *testing.T) {
	t.Parallel()
	_, s, adminToken := withTokens(t)
	key := edKey(t, "a")
	i := newIssuer(t, key)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/add_issuer", `{"url":"http://127.0.0.1:1","audiences":["mesh"],"grants":[{"role":"read"}]}`, bearerHeader(adminToken)...), 400, "bad_request", map[string]any{"keys": "invalid"})
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/add_issuer", `{"url":"http://login.example.com","audiences":["mesh"],"grants":[{"role":"read"}]}`, bearerHeader(adminToken)...), 400, "bad_request", map[string]any{"url": "invalid"})
	for _, bad := range []string{`[]`, `{"keys":[]}`, `{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}`} {
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/add_issuer", `{"url":"`+i.url+`","audiences":["mesh"],"grants":[{"role":"read"}],"keys":`+bad+`}`, bearerHeader(adminToken)...), 400, "bad_request", map[string]any{"keys": "invalid"})
	}
	keys, err := json.Marshal(i.keys.Load())
	if err != nil {
		t.Fatal(err)
	}
	i.add(s, adminToken, `"audiences":["mesh"],"grants":[{"role":"read"}],"keys":`+string(keys))
	if resp := apitest.DoRequest(s, "GET", "/topics/workspaces", "", bearerHeader(i.sign(key.Key, "a", jose.EdDSA, nil))...); resp.Code != 200 {
		t.Errorf("%d %s", resp.Code, resp.Body)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/topics/workspaces", "", bearerHeader(i.sign(key.Key, "b", jose.EdDSA, nil))...), 401, "unauthorized", nil)
	if i.requests.Load() != 0 {
		t.Error("the issuer was contacted")
	}
}

// A user's permissions are derived from the claims. The user is identified by name, and loses
// access once the issuer is removed.
func TestIssuerUserPermissions(t *testing.T) {
	t.Parallel()
	m, s, adminToken := withTokens(t)
	w := m.Must(&workspaces.CreateWorkspace{Project: "default", Name: "default", Ensure: true}).WorkspaceID
	key := edKey(t, "a")
	i := newIssuer(t, key)
	i.add(s, adminToken, `"audiences":["mesh"],"grants":[{"role":"admin","claim":"email","value":"ann@example.com"},
		{"role":"submit","workspaces":["{workspaces}"]},{"role":"read","workspaces":["default"],"claim":"groups","value":"ops"}]`)
	user := func(overrides map[string]any) []string {
		return bearerHeader(i.sign(key.Key, "a", jose.EdDSA, overrides))
	}
	for _, tt := range []struct {
		claims     map[string]any
		role       string
		workspaces []string
	}{
		{nil, "read", []string{"default"}},
		{map[string]any{"email": "ann@example.com"}, "admin", []string{"*"}},
		{map[string]any{"email": "ann@example.com", "email_verified": false}, "read", []string{"default"}},
		{map[string]any{"workspaces": []string{"default", "team/*"}}, "submit", []string{"default", "team/*"}},
		{map[string]any{"workspaces": []string{}}, "", nil},
		{map[string]any{"groups": "other"}, "", nil},
	} {
		resp := apitest.DoRequest(s, "GET", "/api/discover", "", user(tt.claims)...)
		if tt.role == "" {
			apitest.CheckRefusal(t, resp, 403, "forbidden", nil)
			continue
		}
		doc := apitest.DecodeReply[struct {
			Role   string
			Access map[string][]string
		}](t, resp)
		if doc.Role != tt.role || !slices.Equal(doc.Access["workspaces"], tt.workspaces) {
			t.Errorf("%v: %+v", tt.claims, doc)
		}
	}
	submit := `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[]}`
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/submit_workflow", submit, user(nil)...), 403, "forbidden", nil)
	writer := user(map[string]any{"workspaces": []string{"default"}})
	run := apitest.DecodeReply[struct{ RunID string }](t, apitest.DoRequest(s, "POST", "/api/submit_workflow", submit, writer...))
	if got := values.NewActor(m.Store.View(), m.Store.View().Run(run.RunID).CreatedBy); *got != (apitype.Actor{Type: "user", ExternalID: "ann", Name: "ann"}) {
		t.Errorf("the run was created by %+v", got)
	}
	if resp := apitest.DoRequest(s, "POST", "/api/remove_issuer", `{"url":"`+i.url+`"}`, bearerHeader(adminToken)...); resp.Code != 204 {
		t.Errorf("%d %s", resp.Code, resp.Body)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/api/discover", "", writer...), 401, "unauthorized", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/remove_issuer", `{"url":"`+i.url+`"}`, bearerHeader(adminToken)...), 404, "not_found", nil)
}

// Users of an issuer that was added for one project see no other project.
func TestProjectScopedIssuers(t *testing.T) {
	t.Parallel()
	_, s, adminToken := withTokens(t)
	key := edKey(t, "a")
	i := newIssuer(t, key)
	body := `{"url":"` + i.url + `","audiences":["mesh"],"grants":[{"role":"admin"}]}`
	if resp := apitest.DoRequest(s, "POST", "/api/add_issuer", body, append(bearerHeader(adminToken), "X-Project", "acme")...); resp.Code != 204 {
		t.Fatalf("%d %s", resp.Code, resp.Body)
	}
	user := bearerHeader(i.sign(key.Key, "a", jose.EdDSA, nil))
	if doc := apitest.DoRequest(s, "GET", "/topics/workspaces", "", user...); doc.Body.String() != "{}\n" {
		t.Errorf("the user sees %s", doc.Body)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/topics/workspaces", "", append(user, "X-Project", "default")...), 403, "forbidden", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/topics/issuers", "", user...), 403, "forbidden", nil)
}

// The leader verifies a forwarded token again, against the host that the client requested.
func TestForwardedIssuerTokens(t *testing.T) {
	t.Parallel()
	_, leader, adminToken := withTokens(t)
	key := edKey(t, "a")
	i := newIssuer(t, key)
	i.add(leader, adminToken, `"audiences":["team:{host}"],"grants":[{"role":"read"}]`)
	follower := apitest.NewMemoryNode(t)
	follower.Behind, follower.Nodes.Leader = true, leader
	lagging := follower.Serve(base.Config{Logger: leader.Logger, NeedsToken: true, AllowedHosts: []string{"node2"}})
	token := bearerHeader(i.sign(key.Key, "a", jose.EdDSA, map[string]any{"aud": "team:node2:7777"}))
	if resp := apitest.DoRequest(lagging, "GET", "/topics/workspaces", "", append(token, "Host", "node2:7777")...); resp.Code != 200 {
		t.Errorf("%d %s", resp.Code, resp.Body)
	}
	// A token issued for another machine is invalid here, regardless of the host that the client
	// specifies.
	stolen := bearerHeader(i.sign(key.Key, "a", jose.EdDSA, map[string]any{"aud": "team:stranger:7777"}))
	for _, srv := range []*api.Server{leader, lagging} {
		apitest.CheckRefusal(t, apitest.DoRequest(srv, "GET", "/topics/workspaces", "", append(stolen, "Host", "stranger:7777", base.VerifiedHostHeader, "stranger:7777")...), 401, "unauthorized", nil)
	}
	// A client cannot set the verified host itself.
	apitest.CheckRefusal(t, apitest.DoRequest(leader, "GET", "/topics/workspaces", "", append(token, base.VerifiedHostHeader, "node2:7777")...), 401, "unauthorized", nil)
}

// Logout invalidates the token of a provider login, but not other tokens.
func TestLogoutInvalidatesLoginToken(t *testing.T) {
	t.Parallel()
	m, s, adminToken := withTokens(t)
	key := edKey(t, "a")
	i := newIssuer(t, key)
	i.add(s, adminToken, `"clientId":"mesh","grants":[{"role":"read"}]`)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/api/discover", "", bearerHeader(i.sign(key.Key, "a", jose.EdDSA, nil))...), 401, "unauthorized", nil) // this issuer is configured for logins only
	login := trust.NewToken(trust.APIPrefix, trust.Fingerprint{})
	m.Must(&auth.CreateToken{Hash: login.Hash(), Role: "read", Workspaces: []string{"*"}, Issuer: m.Store.View().IssuerByURL(i.url).ID, User: "ann"})
	for token, want := range map[string]int{login.Text(): 401, adminToken: 200} {
		cookie := base.CookieName(trust.Fingerprint{}) + "=" + token
		if resp := apitest.DoRequest(s, "GET", "/api/discover", "", "Cookie", cookie); resp.Code != 200 {
			t.Errorf("%d %s", resp.Code, resp.Body)
		}
		if resp := apitest.DoRequest(s, "POST", "/api/logout", "", "Cookie", cookie); resp.Code != 204 {
			t.Errorf("%d %s", resp.Code, resp.Body)
		}
		if resp := apitest.DoRequest(s, "GET", "/api/discover", "", "Cookie", cookie); resp.Code != want {
			t.Errorf("after logout: %d %s", resp.Code, resp.Body)
		}
	}
}
