package deploy

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func readDeclared(t *testing.T, text string) (*Project, error) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "pyproject.toml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := ReadSettings(dir)
	return &Project{Name: "shop", scopes: s.Scopes}, err
}

func TestMostSpecificSettingWins(t *testing.T) {
	t.Parallel()
	p, err := readDeclared(t, `
[tool.coflux]
env.A = "all"
[tool.coflux.workspaces]
staging.env.A = "staging"
'pr/*'.env.A = "pr"
'pr/team/*'.env.A = "team"
'pr/team/1'.env.A = "one"
'*'.env.A = "star"
`)
	if err != nil {
		t.Fatal(err)
	}
	byHand := map[string]string{"A": ""}
	for _, c := range []struct {
		lineage   string
		inherited map[string]string
		want      string
	}{
		{"default", nil, "star"},
		{"staging default", byHand, "staging"},
		{"pr/7 staging", byHand, "pr"},
		{"pr/team/2 staging", nil, "team"},
		{"pr/team/1 staging", nil, "one"},
		{"mine staging", nil, "staging"},
		{"mine staging", map[string]string{"A": "shop"}, "staging"},
		{"mine staging", map[string]string{"A": "other"}, ""},
		{"mine default", byHand, ""},
	} {
		s, err := p.SettingsFor(strings.Fields(c.lineage), c.inherited)
		got := ""
		if s != nil {
			got = s.Env["A"]
		}
		if err != nil || got != c.want {
			t.Errorf("%s with %v: got %q, %v, want %q", c.lineage, c.inherited, got, err, c.want)
		}
	}
}

func TestDeclaredValues(t *testing.T) {
	t.Parallel()
	p, err := readDeclared(t, `
[tool.coflux]
env = { PORT = 5432, DEBUG = false }
limits = { "db.main" = 0, api = "10/m", both = { limit = 5, rate = "1/s" } }
alerts.a = { to = "workflow:ops/page", on = ["missed", "failed"], after = "2d", workflow = "shop/ship" }
alerts.b = { to-secret = "URL", on = "failed, recovered", remind = "1h" }
`)
	if err != nil {
		t.Fatal(err)
	}
	s, err := p.SettingsFor([]string{"default"}, nil)
	got, _ := json.Marshal(s)
	const want = `{"env":{"DEBUG":"false","PORT":"5432"},"alerts":{` +
		`"a":{"to":"workflow:ops/page","workflow":"shop/ship","on":["failed","missed"],"after":172800000},` +
		`"b":{"toSecret":"URL","on":["failed","recovered"],"remindMs":3600000}},` +
		`"limits":{"api":{"rate":"10/m"},"both":{"limit":5,"rate":"1/s"},"db.main":{"limit":0}}}`
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestInvalidDeclarations(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		`alert.a.to-secret = "URL"`:                              "did you mean alerts?",
		`workspaces.staging.limit.db = 1`:                        "[tool.coflux.workspaces.staging] has an unknown key limit: did you mean limits?",
		`workspaces.'a*b'.env.A = "1"`:                           "a prefix followed by *",
		`workspaces = ["staging"]`:                               "must be a table",
		`env.A = 1.10`:                                           "put it in quotes",
		`env.PATH = "/bin"`:                                      "PATH cannot be set",
		`workspaces.other.env.DB_PASSWORD = "hunter22"`:          "looks like a credential",
		`env.DB = "postgres://a:hunter22@db/shop"`:               "looks like a credential",
		`limits.db = -1`:                                         "0 or more",
		`limits.db = "5"`:                                        "not a valid rate",
		`limits.db = 1.5`:                                        "must be a number",
		`limits.db = {}`:                                         "0 or more",
		`alerts.a = "URL"`:                                       "must be a table",
		`alerts.a.on = "failed"`:                                 "needs one destination",
		`alerts.a.to_secret = "URL"`:                             "did you mean to-secret?",
		`alerts.a.to = "command:/opt/page"`:                      "cannot run a command",
		`alerts.a.to = "https://example.com/hunter22"`:           "must come from a secret",
		`alerts.a.to-secret = "https://example.com/hunter22"`:    "and not its value",
		`alerts.a = { to-secret = "URL", everywhere = true }`:    "cannot cover other workspaces",
		`alerts.a = { to-secret = "URL", on = ["fail"] }`:        "unknown event",
		`alerts.a = { to-secret = "URL", on = [] }`:              "a list of them",
		`alerts.a = { to-secret = "URL", remind = 60 }`:          "must be a string",
		`alerts.a = { to-secret = "URL", workflow = ["a/b"] }`:   "a single string",
		`alerts.a = { to-secret = "URL", workflow = "nightly" }`: "MODULE/NAME",
	} {
		_, err := readDeclared(t, "[tool.coflux]\n"+line)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter22") {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}
