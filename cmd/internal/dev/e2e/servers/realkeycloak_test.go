//go:build e2e

package servers

import (
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// keycloakTimeout covers the first start of Keycloak, which builds the server.
const keycloakTimeout = 10 * time.Minute

// startKeycloak starts Keycloak with the realm in testdata, and returns the realm's URL.
func startKeycloak(t *testing.T, redirectURL string) string {
	realProgram(t, "java")
	archive, err := os.ReadFile(os.Getenv("COFLUX_TEST_KEYCLOAK"))
	if err != nil {
		t.Fatalf("run this test with .ci/servers: %v", err)
	}
	s := newRealServer(t)
	realm, err := os.ReadFile(filepath.Join("testdata", "keycloak-realm.json"))
	s.must(err)
	s.run("tar", "-xzf", s.write("keycloak.tar.gz", string(archive)), "--strip-components=1")
	s.run("mkdir", "-p", "data/import")
	s.write("data/import/team-realm.json", strings.ReplaceAll(string(realm), "REDIRECT_URL", redirectURL))

	log := filepath.Join(t.TempDir(), "keycloak.log")
	argv := append(s.prefix, "bin/kc.sh", "start-dev", "--import-realm", "--cache=local",
		"--http-host=127.0.0.1", "--http-port="+strconv.Itoa(s.port))
	p := e2e.Launch(t, log, s.dir, append([]string{"/usr/bin/env"}, argv...), "HOME="+s.dir)
	t.Cleanup(func() {
		p.Signal(t, syscall.SIGTERM)
		p.Wait(t, e2e.WaitTimeout)
	})
	issuer := fmt.Sprintf("http://127.0.0.1:%d/realms/team", s.port)
	e2e.Await(t, keycloakTimeout, func() string {
		if !p.Running() {
			logged, _ := os.ReadFile(log)
			t.Fatalf("Keycloak has exited:\n%s", logged)
		}
		res, err := http.Get(issuer)
		if err != nil {
			return err.Error()
		}
		res.Body.Close()
		return strings.TrimPrefix(res.Status, "200 OK")
	})
	return issuer
}

// browser keeps cookies, and reaches a node without TLS, as its reverse proxy does.
type browser struct {
	t       *testing.T
	cookies map[string]*http.Cookie
}

// open follows redirects, and returns the last page. With a form, it sends a POST request.
func (b *browser) open(target string, form url.Values) string {
	b.t.Helper()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	r, err := http.NewRequest(method, strings.Replace(target, "https:", "http:", 1), strings.NewReader(form.Encode()))
	if err != nil {
		b.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for _, cookie := range b.cookies {
		r.AddCookie(cookie)
	}
	res, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer res.Body.Close()
	for _, cookie := range res.Cookies() {
		b.cookies[cookie.Name] = cookie
	}
	if location, err := res.Location(); err == nil {
		return b.open(location.String(), nil)
	}
	page, err := io.ReadAll(res.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	return html.UnescapeString(string(page))
}

// loginAsAnn returns the page that ends a login, or after success what the node knows about the user.
func loginAsAnn(t *testing.T, node string) string {
	b := &browser{t: t, cookies: map[string]*http.Cookie{}}
	var providers []struct{ ID string }
	if err := json.Unmarshal([]byte(b.open(node+"/api/logins", nil)), &providers); err != nil || len(providers) != 1 {
		t.Fatalf("login providers: %v, %v", providers, err)
	}
	page := b.open(node+"/login/start?issuer="+providers[0].ID, nil)
	if action := regexp.MustCompile(`action="([^"]+)"`).FindStringSubmatch(page); action != nil {
		page = b.open(action[1], url.Values{"username": {"ann"}, "password": {"ann-password"}})
	}
	if strings.Contains(page, "Back to the web UI") {
		return page
	}
	return b.open(node+"/api/discover", nil)
}

// The realm has a scope "groups" that only the client "with-groups" may request.
func TestRealKeycloak(t *testing.T) {
	realProgram(t, "java")
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add("--behind-proxy", "127.0.0.1", "--new-mesh")
	m.UseHTTPS(n.AwaitLog(`admin token: +(\S+)`))
	n.Client.Base = "http://" + n.Host()
	m.Ready()
	issuer := startKeycloak(t, "https://"+n.Host()+"/login/done")
	coflux := func(status int, args ...string) {
		t.Helper()
		env := []string{"COFLUX_HOST=" + n.Client.Base, "COFLUX_TOKEN=" + m.Token}
		if o := e2e.RunBinary(t, m.Dir, env, e2e.WaitTimeout, "coflux", args...); o.Status != status {
			t.Fatal(o)
		}
	}

	for _, tt := range []struct{ client, grant, want string }{
		{"plain", "submit if email=ann@example.com", `"role":"submit"`},
		{"plain", "operate if employee=9007199254740993", `"role":"operate"`},
		{"plain", "operate if employee=9007199254740992", `employee=["9007199254740993"]`},
		{"plain", "admin if groups=/ops", "must assign these scopes to the client plain"},
		{"with-groups", "admin if groups=ops", `groups=["/ops"]`},
		{"with-groups", "admin if groups=/ops", `"role":"admin"`},
	} {
		coflux(0, "issuers", "add", issuer, "--client-id", tt.client, "--grant", tt.grant)
		if got := loginAsAnn(t, n.Client.Base); !strings.Contains(got, tt.want) {
			t.Errorf("client %s, %s: got %s, want %s", tt.client, tt.grant, got, tt.want)
		}
		coflux(0, "issuers", "remove", issuer)
	}

	coflux(2, "issuers", "add", issuer, "--audience", "mesh", "--grant", "admin if sub=a", "--grant", "read")
	coflux(0, "issuers", "add", issuer, "--audience", "mesh", "--grant", "read", "--yes")
}
