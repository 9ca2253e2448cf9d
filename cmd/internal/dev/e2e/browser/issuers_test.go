//go:build e2e

package browser

import (
	_ "embed"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// providerPackage is the npm package of a certified OpenID provider.
const providerPackage = "oidc-provider@8.8.1"

//go:embed testdata/provider/server.mjs
var providerServer []byte

// startProvider starts an OpenID provider that redirects users back to uiURL, and returns its port.
func startProvider(m *e2e.Mesh, uiURL string) (port string) {
	m.T.Helper()
	nodeJS, err := exec.LookPath("node")
	if err != nil {
		m.T.Fatal(err)
	}
	dir := m.T.TempDir()
	m.Must(os.Symlink(nodeModules, filepath.Join(dir, "node_modules")))
	server := filepath.Join(dir, "server.mjs")
	if err := os.WriteFile(server, providerServer, 0o600); err != nil {
		m.T.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		m.T.Fatal(err)
	}
	port = fmt.Sprint(listener.Addr().(*net.TCPAddr).Port)
	listener.Close()
	p := e2e.Launch(m.T, filepath.Join(m.Dir, "provider.log"), m.Dir, []string{nodeJS, server}, "PORT="+port, "REDIRECT_URI="+uiURL+"login/done")
	m.T.Cleanup(func() { p.Kill(m.T) })
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		conn, err := net.Dial("tcp", "localhost:"+port)
		if err != nil {
			return err.Error()
		}
		conn.Close()
		return ""
	})
	return port
}

// login logs a user in at the provider.
func (b *tab) login(user, port string) {
	b.t.Helper()
	b.awaitText("Log in with localhost:" + port)
	b.eval(`[...document.querySelectorAll("button")].find((b) => b.innerText.startsWith("Log in with")).click()`)
	b.awaitText("Username:")
	b.awaitEval("complete", "document.readyState")
	b.eval(`username.value = "` + user + `"; password.value = "verysecure"; document.querySelector("button").click()`)
}

// TestLoginWithAProvider logs in to the web UI through a provider, in a browser. Once the mesh no
// longer trusts the provider, the web UI prompts the user to log in again.
func TestLoginWithAProvider(t *testing.T) {
	chromium(t)
	address := e2e.NewVirtualNetwork(t, 0).Subnet + "254"
	m := e2e.NewMesh(t)
	n := m.AddAt(address, "", "--repo", "flows", "--bind", address, "--new-mesh")
	m.UseHTTPS(n.AwaitLog(`admin token: (\S+)`))
	m.Ready()
	port := startProvider(m, "https://"+n.Host()+"/")
	secret := filepath.Join(m.Dir, "client-secret")
	if err := os.WriteFile(secret, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	url := "http://localhost:" + port + "/"
	n.ExpectCLI("now have access", "issuers", "add", url, "--client-id", "web", "--client-secret-file", secret,
		"--grant", "submit if email=test-user2@example.com", "--grant", "admin if email=other@example.com")
	n.ExpectCLI(`submit if email=test-user2@example.com`, "issuers", "list")

	page := openTab(t, "https://"+n.Host()+"/", "--ignore-certificate-errors")
	page.login("test-user", port)
	page.awaitText("has no permissions here", "Back to the web UI")
	page.eval(`document.querySelector("a").click()`)
	page.login("test-user2", port)
	page.awaitText("Log out")
	if user := page.eval(`fetch("/api/discover").then((r) => r.json()).then((d) => d.who + " " + d.role)`); !strings.Contains(user, "test-user2@example.com submit") {
		t.Errorf("the web UI is logged in as %s", user)
	}
	if cookies := page.eval("document.cookie"); cookies != "" {
		t.Errorf("scripts on the page can read the cookies %s", cookies)
	}
	n.ExpectCLI("test-user2@example.com", "tokens", "list")
	n.ExpectCLI("no longer have access", "issuers", "remove", url)
	page.eval(`location.reload()`)
	page.awaitText("Log in", "Token")
}
