//go:build e2e

package servers

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const giteaConfig = `
RUN_USER = %s
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = %d
ROOT_URL = http://127.0.0.1:%[2]d/
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[webhook]
ALLOWED_HOST_LIST = loopback
DELIVER_TIMEOUT = 60
[cron.update_checker]
ENABLED = false
`

// gitea is a Gitea server on loopback, with the repository ann/shop.
type gitea struct {
	t      *testing.T
	url    string
	client *http.Client
}

const giteaPassword = "only-for-this-test"

func startGitea(t *testing.T, program string) *gitea {
	dir, port := t.TempDir(), e2e.FreePorts(t)
	self, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(dir, "app.ini")
	if err := os.WriteFile(config, fmt.Appendf(nil, giteaConfig, self.Username, port), 0o600); err != nil {
		t.Fatal(err)
	}
	command := func(args ...string) *exec.Cmd {
		cmd := exec.Command(program, append([]string{"--work-path", dir, "--config", config}, args...)...)
		cmd.Env = []string{"HOME=" + dir, "USER=" + self.Username, "PATH=" + os.Getenv("PATH")}
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
		return cmd
	}
	for _, args := range []string{"migrate", "admin user create --admin --username ann --email ann@example.com --must-change-password=false --password " + giteaPassword} {
		if out, err := command(strings.Fields(args)...).CombinedOutput(); err != nil {
			t.Fatalf("gitea %s: %v\n%s", args, err, out)
		}
	}
	server := command("web")
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-server.Process.Pid, syscall.SIGKILL)
		_ = server.Wait()
	})
	jar, _ := cookiejar.New(nil) // never fails
	g := &gitea{t, fmt.Sprint("http://127.0.0.1:", port), &http.Client{Jar: jar, Transport: &http.Transport{}}}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		res, err := g.client.Get(g.url + "/api/healthz")
		if err != nil {
			return err.Error()
		}
		_ = res.Body.Close()
		return ""
	})
	g.submit("/user/login", "/user/login", "user_name=ann&password="+giteaPassword)
	g.request("POST", "/api/v1/user/repos", `{"name":"shop"}`)
	return g
}

// request calls the API with JSON, or the web UI with a form, and returns the response's body.
func (g *gitea) request(method, path, body string) string {
	g.t.Helper()
	r, err := http.NewRequestWithContext(g.t.Context(), method, g.url+path, strings.NewReader(body))
	if err != nil {
		g.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if strings.HasPrefix(path, "/api/") {
		r.Header.Set("Content-Type", "application/json")
		r.SetBasicAuth("ann", giteaPassword)
	}
	res, err := g.client.Do(r)
	if err != nil {
		g.t.Fatal(err)
	}
	defer res.Body.Close()
	respBody, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode >= 300 {
		g.t.Fatalf("%s %s: %s, %v\n%.500s", method, path, res.Status, err, respBody)
	}
	return string(respBody)
}

// submit posts a form on a page, with the CSRF token if this version of Gitea has one.
func (g *gitea) submit(page, action, form string) {
	g.t.Helper()
	if token := regexp.MustCompile(`name="_csrf" value="([^"]+)"`).FindStringSubmatch(g.request("GET", page, "")); token != nil {
		form += "&_csrf=" + token[1]
	}
	g.request("POST", action, form)
}

// addHook makes Gitea send new issues to a webhook, and returns the path of the hook's settings
// page.
func (g *gitea) addHook(hook e2e.CreatedWebhook, contentType string) string {
	var created struct{ ID int }
	reply := g.request("POST", "/api/v1/repos/ann/shop/hooks", fmt.Sprintf(
		`{"type":"gitea","active":true,"events":["issues"],"config":{"url":%q,"secret":%q,"content_type":%q}}`, hook.Address, hook.Secret, contentType))
	if err := json.Unmarshal([]byte(reply), &created); err != nil {
		g.t.Fatal(err)
	}
	return fmt.Sprint("/ann/shop/settings/hooks/", created.ID)
}

// replay clicks the "Replay" button of a hook's latest delivery.
func (g *gitea) replay(page string) {
	g.t.Helper()
	action := regexp.MustCompile(page + `/replay/[0-9a-f-]+`).FindString(g.request("GET", page, ""))
	g.submit(page, action, "")
}

const giteaFlows = `
import coflux

@coflux.workflow()
def triage(payload: dict, event: str):
    return f"{event}: {payload['issue']['title']}"

@coflux.workflow()
def broken(payload: dict, event: str):
    raise ValueError("no such label")
`

// TestGiteaWebhooks receives JSON and form deliveries from Gitea, replays them, and exceeds a rate
// limit.
func TestGiteaWebhooks(t *testing.T) {
	program := realProgram(t, "gitea")
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("forge.py", giteaFlows)
	n := m.Add("--repo", "forge")
	g := startGitea(t, program)
	m.Ready()

	var alerts sync.Map
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		notification, _ := io.ReadAll(r.Body)
		alerts.Store(string(notification), true)
	}))
	defer receiver.Close()
	n.ExpectCLI("", "alerts", "create", "ops", "--on", "missed", "--to", receiver.URL)

	pages := map[string]string{}
	for name, options := range map[string]string{
		"json-default": "forge/triage", "form-default": "forge/triage",
		"json-preset": "forge/triage --sender gitea", "form-preset": "forge/triage --sender gitea",
		"form-by-issue": "forge/broken --signature X-Gitea-Signature --id body:issue.id",
		"json-limited":  "forge/triage --per-minute 1",
	} {
		hook := e2e.Document[e2e.CreatedWebhook](n, strings.Fields("webhooks add "+name+" "+options+" --body payload --header event=X-Gitea-Event")...)
		pages[name] = g.addHook(hook, name[:4])
	}
	inspect := func(name, want string, ok func(client.Webhook) bool) (hook client.Webhook) {
		t.Helper()
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if hook = e2e.Document[client.Webhook](n, "webhooks", "inspect", name); !ok(hook) {
				return fmt.Sprintf("%s does not show %s:\n%s", name, want, n.ExpectCLI("", "webhooks", "inspect", name))
			}
			return ""
		})
		return hook
	}
	hasFinished := func(h client.Webhook) bool {
		return h.Status != nil && (*h.Status == "completed" || *h.Status == "failed")
	}

	const title = "Grüße; 100% + more & 🎉"
	g.request("POST", "/api/v1/repos/ann/shop/issues", `{"title":"`+title+`"}`)
	inspect("json-limited", "a run", hasFinished)
	g.replay(pages["json-limited"])
	for _, name := range []string{"json-default", "form-default", "json-preset", "form-preset"} {
		first := inspect(name, "a run", hasFinished)
		n.ExpectCLI(regexp.QuoteMeta("issues: "+title), "runs", "result", *first.RunID)
		g.replay(pages[name]) // the replay has a new delivery ID
		inspect(name, "a second run", func(h client.Webhook) bool { return *h.RunID != *first.RunID })
	}

	failed := *inspect("form-by-issue", "a run", hasFinished).RunID
	g.replay(pages["form-by-issue"])
	inspect("form-by-issue", "a duplicate delivery", func(h client.Webhook) bool { return h.RepeatedAt != nil })
	n.ExpectCLI("Last repeat.* no new run; first run "+failed+", failed", "webhooks", "inspect", "form-by-issue")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if !strings.Contains(g.request("GET", pages["form-by-issue"], ""), "the run of the first delivery failed") {
			return "Gitea's list of deliveries does not show the failure"
		}
		for notification := range alerts.Range {
			if strings.Contains(notification.(string), "webhook json-limited refused deliveries above its rate limit") {
				return ""
			}
		}
		return "no alert about the rate limit"
	})
}
