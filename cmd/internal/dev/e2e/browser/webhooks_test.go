//go:build e2e

package browser

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestWebhooks follows the documentation, through a proxy that serves the mesh under a path prefix.
// A duplicate delivery is still detected after the node that accepted the original has died, and no
// file contains a secret.
func TestWebhooks(t *testing.T) {
	t.Parallel()
	docPage, err := os.ReadFile(e2e.Source("node/docs/webhooks.md"))
	if err != nil {
		t.Fatal(err)
	}
	m := e2e.NewMesh(t)
	for _, block := range regexp.MustCompile("(?s)```python (\\w+)[^\n]*\n(.*?)```").FindAllStringSubmatch(string(docPage), -1) {
		m.Write(block[1]+".py", block[2])
	}
	for range 3 {
		m.Add("--repo", "kiosk", "--repo", "ci", "--repo", "stripe_events")
	}
	m.Ready()
	first := m.Leader()
	other := m.Others(first)[0]
	proxy := httptest.NewServer(http.StripPrefix("/flows", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: other.Host()})))
	defer proxy.Close()

	orders := e2e.Document[e2e.CreatedWebhook](other, "--host", proxy.URL+"/flows/", "webhooks", "add", "orders", "kiosk/order", "--wait", "1m")
	if got := m.SendForm(orders.Address, "item=tea&count=3", 200, "Authorization", "Bearer "+orders.Secret, "Idempotency-Key", "1"); !strings.Contains(got, `"result":{"item":"tea","total":12}`) {
		t.Error(got)
	}
	renewed := e2e.Document[e2e.CreatedWebhook](other, "webhooks", "renew", "orders")
	m.SendForm(orders.AddressWithSecret, "item=tea", 401)
	other.ExpectCLI(`orders +kiosk/order +active .* refused: the secret in the URL is wrong`, "webhooks", "list")
	other.ExpectCLI(`orders +kiosk/order`, "triggers")
	other.ExpectCLI("Paused webhook 'orders'", "webhooks", "pause", "orders")
	m.SendForm(renewed.AddressWithSecret, "item=tea", 409)
	other.ExpectCLI("Resumed", "webhooks", "resume", "orders")
	other.ExpectCLI("Updated", "webhooks", "update", "orders", "--max-size", "1K", "--per-minute", "5")
	m.SendForm(renewed.AddressWithSecret, "item="+strings.Repeat("x", 1024), 413)
	other.ExpectCLI(`(?s)with the result, within 1m.*5 runs per minute, 1.0KiB.*run R\w+, completed`, "webhooks", "inspect", "orders")

	const secret = "github webhook test secret"
	m.Write("secret.txt", secret+"\r\n")
	pushes := e2e.Document[e2e.CreatedWebhook](first, "webhooks", "add", "pushes", "ci/build", "--body", "payload", "--header", "event=X-GitHub-Event", "--secret-file", filepath.Join(m.Code, "secret.txt"))
	form := url.Values{"payload": {`{"ref":"refs/heads/main","after":"9f2c","commits":["` + strings.Repeat("x", 100_000) + `"]}`}}.Encode()
	mac := hmac.New(sha256.New, []byte(secret))
	_, _ = mac.Write([]byte(form))
	signed := []string{"X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)), "X-GitHub-Event", "push", "X-GitHub-Delivery", "1"}
	run := regexp.MustCompile(`R\w+`).FindString(m.SendForm(pushes.Address, form, 202, signed...))
	other.ExpectCLI("building 9f2c", "runs", "result", run)
	first.HardKill()
	if got := m.SendForm("http://"+other.Host()+pushes.Path, form, 202, signed...); !strings.Contains(got, run+`","repeated":true`) {
		t.Errorf("got %s, want a duplicate of run %s", got, run)
	}
	other.ExpectCLI("Removed", "webhooks", "remove", "pushes")
	m.SendForm("http://"+other.Host()+pushes.Path, form, 404, signed...)
	other.ExpectCLI("webhook orders", "audit")
	t.Run("web UI", func(t *testing.T) {
		page := openTab(t, proxy.URL+"/flows/")
		page.awaitText("Runs")
		page.eval(`location.hash = "#/webhooks"`)
		page.awaitText("kiosk/order", "the body is larger than the 1024 bytes")
		for _, text := range []string{"orders", "New secret", "Replace the secret"} {
			page.awaitEval("true", `(() => { const b = [...document.querySelectorAll("main button")].find((b) => b.innerText === "`+text+`"); b?.click(); return Boolean(b); })()`)
		}
		page.awaitText(orders.Address, "whsec_")
		m.SendForm(orders.Address, "item=tea", 200, "X-Gitlab-Token", page.eval(`document.querySelector("main [role=status] pre").textContent`))
		for field, value := range map[string]string{"sender": "shopify", "deliveryId": "body:item"} {
			page.eval(`(() => { const e = document.querySelector("main [name=` + field + `]"); e.value = "` + value + `"; e.dispatchEvent(new Event("input")); })()`)
			page.awaitEval("false", `document.querySelector("main form button").disabled`)
		}
		page.eval(`document.querySelector("main form button").click()`)
		page.awaitEval("true", `document.querySelector("main form button").disabled`)
		other.ExpectCLI(`Sender:? +shopify, delivery ID in body:item`, "webhooks", "inspect", "orders")
	})

	_ = filepath.WalkDir(m.Dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || entry.Name() == "secret.txt" {
			return nil // files may be created and removed during the walk
		}
		content, _ := os.ReadFile(path)
		for _, text := range []string{orders.Secret, renewed.Secret, secret} {
			if bytes.Contains(content, []byte(strings.TrimSuffix(text, "="))) {
				t.Errorf("%s contains a secret", path)
			}
		}
		return nil
	})
}
