//go:build e2e

package browser

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestWebUIUnderPathPrefix checks that the web UI, its logins, its live streams and the CLI work
// behind a proxy that serves the mesh under a path prefix.
func TestWebUIUnderPathPrefix(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	n := m.Add("--repo", "flows", "--behind-proxy", "127.0.0.1", "--new-mesh")
	m.UseHTTPS(n.AwaitLog(`admin token: +(\S+)`))
	n.Client.Base = "http://" + n.Host()
	m.Ready()
	proxy := http.StripPrefix("/flows", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: n.Host()})
		r.Out.Host = r.In.Host
	}})
	plain, encrypted := httptest.NewServer(proxy), httptest.NewTLSServer(proxy)
	t.Cleanup(plain.Close)
	t.Cleanup(encrypted.Close)
	m.Write("secret", "secret\n")
	port := startProvider(m, encrypted.URL+"/flows/")
	n.ExpectCLI("now have access", "issuers", "add", "http://localhost:"+port+"/", "--client-id", "web", "--client-secret-file", filepath.Join(m.Code, "secret"), "--grant", "submit if email=test-user2@example.com")

	page := openTab(t, encrypted.URL+"/flows/", "--ignore-certificate-errors")
	page.login("test-user2", port)
	page.awaitText("Log out")
	page.awaitEval("/flows/", "location.pathname")
	run := n.ExpectCLI("^R", "--host", plain.URL+"/flows/", "submit", "flows/hello", `"Joe"`)
	page.eval(`location.hash = "#/run/` + run + `"`)
	page.awaitText("Hello, Joe!")
	page.eval(`document.querySelector("a[href^=docs]").click()`)
	page.awaitText("Documentation", "Tutorial", "Runs, logs and the web UI")
	page.eval(`[...document.querySelectorAll("a")].find((a) => a.innerText === "Runs, logs and the web UI").click()`)
	page.awaitText("Labels")
	if path := page.eval("location.pathname"); !strings.Contains(path, "/flows/docs/runs") {
		t.Errorf("the documentation link leads to %s", path)
	}
	page.eval(`document.querySelector("[type=search]").value = "run dbt"; document.querySelector("[role=search]").requestSubmit()`)
	page.awaitText("Recipes: programs, dbt, spreadsheets and AI agents › Run dbt")
	page.awaitEval("/flows/docs/recipes", `new URL(document.querySelector(".results a").href).pathname`)
}
