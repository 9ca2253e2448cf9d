package e2e

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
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
)

type createdWebhook struct{ Path, Address, Secret, AddressWithSecret string }

// sendForm posts a form, retrying while the mesh has no leader, and returns the response.
func (m *mesh) sendForm(endpoint, form string, status int, header ...string) (body string) {
	m.t.Helper()
	await(m.t, waitTimeout, func() string {
		r, err := http.NewRequestWithContext(m.t.Context(), http.MethodPost, endpoint, strings.NewReader(form))
		if err != nil {
			m.t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		for i := 0; i < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
		}
		res, err := m.transport.RoundTrip(r)
		if err != nil {
			return err.Error()
		}
		defer res.Body.Close()
		respBody, _ := io.ReadAll(res.Body)
		if body = string(respBody); res.StatusCode == http.StatusServiceUnavailable {
			return body
		}
		if res.StatusCode != status {
			m.t.Errorf("got %d %s, want status %d", res.StatusCode, body, status)
		}
		return ""
	})
	return body
}

// TestWebhooks follows the documentation, through a proxy that serves the mesh under a path prefix.
// A duplicate delivery is still detected after the node that accepted the original has died, and no
// file contains a secret.
func TestWebhooks(t *testing.T) {
	slow(t)
	t.Parallel()
	docPage, err := os.ReadFile("../../../node/docs/webhooks.md")
	if err != nil {
		t.Fatal(err)
	}
	m := newMesh(t)
	for _, block := range regexp.MustCompile("(?s)```python (\\w+)[^\n]*\n(.*?)```").FindAllStringSubmatch(string(docPage), -1) {
		m.write(block[1]+".py", block[2])
	}
	for range 3 {
		m.add("--repo", "kiosk", "--repo", "ci", "--repo", "stripe_events")
	}
	m.ready()
	first := m.leader()
	other := m.others(first)[0]
	proxy := httptest.NewServer(http.StripPrefix("/flows", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: other.host()})))
	defer proxy.Close()

	orders := document[createdWebhook](other, "--host", proxy.URL+"/flows/", "webhooks", "add", "orders", "kiosk/order", "--wait", "1m")
	if got := m.sendForm(orders.Address, "item=tea&count=3", 200, "Authorization", "Bearer "+orders.Secret, "Idempotency-Key", "1"); !strings.Contains(got, `"result":{"item":"tea","total":12}`) {
		t.Error(got)
	}
	renewed := document[createdWebhook](other, "webhooks", "renew", "orders")
	m.sendForm(orders.AddressWithSecret, "item=tea", 401)
	other.expectCLI(`orders +kiosk/order +active .* refused: the secret in the URL is wrong`, "webhooks", "list")
	other.expectCLI(`orders +kiosk/order`, "triggers")
	other.expectCLI("Paused webhook 'orders'", "webhooks", "pause", "orders")
	m.sendForm(renewed.AddressWithSecret, "item=tea", 409)
	other.expectCLI("Resumed", "webhooks", "resume", "orders")
	other.expectCLI("Updated", "webhooks", "update", "orders", "--max-size", "1K", "--per-minute", "5")
	m.sendForm(renewed.AddressWithSecret, "item="+strings.Repeat("x", 1024), 413)
	other.expectCLI(`(?s)with the result, within 1m.*5 runs per minute, 1.0KiB.*run R\w+, completed`, "webhooks", "inspect", "orders")

	const secret = "github webhook test secret"
	m.write("secret.txt", secret+"\r\n")
	pushes := document[createdWebhook](first, "webhooks", "add", "pushes", "ci/build", "--body", "payload", "--header", "event=X-GitHub-Event", "--secret-file", filepath.Join(m.code, "secret.txt"))
	form := url.Values{"payload": {`{"ref":"refs/heads/main","after":"9f2c","commits":["` + strings.Repeat("x", 100_000) + `"]}`}}.Encode()
	mac := hmac.New(sha256.New, []byte(secret))
	_, _ = mac.Write([]byte(form))
	signed := []string{"X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)), "X-GitHub-Event", "push", "X-GitHub-Delivery", "1"}
	run := regexp.MustCompile(`R\w+`).FindString(m.sendForm(pushes.Address, form, 202, signed...))
	other.expectCLI("building 9f2c", "runs", "result", run)
	first.hardKill()
	if got := m.sendForm("http://"+other.host()+pushes.Path, form, 202, signed...); !strings.Contains(got, run+`","repeated":true`) {
		t.Errorf("got %s, want a duplicate of run %s", got, run)
	}
	other.expectCLI("Removed", "webhooks", "remove", "pushes")
	m.sendForm("http://"+other.host()+pushes.Path, form, 404, signed...)
	other.expectCLI("webhook orders", "audit")
	t.Run("web UI", func(t *testing.T) {
		page := openTab(t, proxy.URL+"/flows/")
		page.awaitText("Runs")
		page.eval(`location.hash = "#/webhooks"`)
		page.awaitText("kiosk/order", "the body is larger than the 1024 bytes")
		for _, text := range []string{"orders", "New secret", "Replace the secret"} {
			page.awaitEval("true", `(() => { const b = [...document.querySelectorAll("main button")].find((b) => b.innerText === "`+text+`"); b?.click(); return Boolean(b); })()`)
		}
		page.awaitText(orders.Address, "whsec_")
		m.sendForm(orders.Address, "item=tea", 200, "X-Gitlab-Token", page.eval(`document.querySelector("main [role=status] pre").textContent`))
		for field, value := range map[string]string{"sender": "shopify", "deliveryId": "body:item"} {
			page.eval(`(() => { const e = document.querySelector("main [name=` + field + `]"); e.value = "` + value + `"; e.dispatchEvent(new Event("input")); })()`)
			page.awaitEval("false", `document.querySelector("main form button").disabled`)
		}
		page.eval(`document.querySelector("main form button").click()`)
		page.awaitEval("true", `document.querySelector("main form button").disabled`)
		other.expectCLI(`Sender:? +shopify, delivery ID in body:item`, "webhooks", "inspect", "orders")
	})

	_ = filepath.WalkDir(m.dir, func(path string, entry fs.DirEntry, err error) error {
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

// TestWebhookOptionsWithOlderNodes checks that a node running release 0.1.0, which would
// ignore sender options, cannot be in a mesh with a webhook that uses them.
func TestWebhookOptionsWithOlderNodes(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	commit, current := baseline(t)[from9a33083f], m.program
	oldProgram := buildNode(t, checkout(t, commit), commit)
	m.write("ci.py", "import coflux\n\n@coflux.workflow()\ndef build(payload):\n    pass\n")
	upgraded := m.add("--repo", "ci")
	m.add("--repo", "ci")
	m.program = oldProgram
	old := m.add("--repo", "ci")
	m.ready()

	hook := document[createdWebhook](upgraded, "webhooks", "add", "pushes", "ci/build", "--body", "payload", "--per-minute", "1")
	send := func(n *node, form string, status int, header ...string) string {
		return m.sendForm("http://"+n.host()+hook.Path, form, status, append(header, "Authorization", "Bearer "+hook.Secret)...)
	}
	send(old, "id=1", 202, "Idempotency-Key", "a")
	for _, n := range m.nodes {
		if got := send(n, "id=1", 202, "Idempotency-Key", "a"); !strings.Contains(got, `"repeated":true`) {
			t.Errorf("%s: %s", n.name, got)
		}
		for _, option := range []string{"--sender=stripe", "--signature=X-Sig", "--id=body:id"} {
			if out := n.cli("webhooks", "update", "pushes", option); out.status == 0 || !strings.Contains(out.stderr, "upgrade") {
				t.Errorf("%s through %s: %s", option, n.name, out)
			}
		}
	}

	old.gracefulStop()
	old.program = current
	old.start()
	m.ready()
	await(t, waitTimeout, func() string { // the leader records the upgrade shortly
		return upgraded.cli("webhooks", "update", "pushes", "--id", "body:id", "--per-minute", "60").stderr
	})
	if first, second := send(old, "id=2", 202), send(upgraded, "id=2", 202); !strings.Contains(first, `"repeated":false`) || !strings.Contains(second, `"repeated":true`) {
		t.Errorf("first response %s, second response %s", first, second)
	}
	old.gracefulStop()
	old.program = oldProgram
	old.start()
	if status := old.wait(t, waitTimeout); status != 1 || !strings.Contains(old.tail(1), "install version 0.2.0") {
		t.Errorf("the older version exited with status %d and logged: %s", status, old.tail(1))
	}
}
