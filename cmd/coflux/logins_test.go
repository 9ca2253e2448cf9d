package main

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// A command fails over to another of the login's nodes when the first is down, and the next command
// starts with that node.
func TestLoginSurvivesNodeFailure(t *testing.T) {
	t.Parallel()
	n := newFakeNode()
	defer n.Close()
	a, out, errs := plainApp()
	config := t.TempDir()
	a.env = func(name string) (string, bool) {
		return map[string]string{"XDG_CONFIG_HOME": config}[name], name == "XDG_CONFIG_HOME"
	}
	now := time.Now()
	a.now = func() time.Time { return now }
	deadURL := "http://127.0.0.1:1"
	login := savedContext{URL: deadURL, Token: "t", Nodes: []string{deadURL, n.URL}, FetchedAt: now.Unix()}
	if err := a.writeContexts(savedContexts{Current: "a:7777", Contexts: map[string]savedContext{"a:7777": login}}); err != nil {
		t.Fatal(err)
	}
	if code := a.main(t.Context(), []string{"queue"}); code != 0 || !strings.Contains(out.String(), "example1.repo/slow") {
		t.Fatalf("status %d: %s%s", code, out, errs)
	}
	saved, err := a.readContexts()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{n.URL, "http://127.0.0.1:8777", deadURL}, saved.Contexts["a:7777"].nodes()); diff != "" {
		t.Error(diff)
	}
}

func TestLoginForURL(t *testing.T) {
	t.Parallel()
	saved := savedContexts{Current: "a:7777", Contexts: map[string]savedContext{
		"a:7777": {URL: "https://a:7777", Nodes: []string{"https://10.0.0.2:7777", "https://127.0.0.1:8"}},
		"b:1":    {URL: "https://b:1"},
	}}
	for _, tt := range []struct {
		base      string
		hasScheme bool
		want      string
	}{
		{"http://10.0.0.2:7777", false, "a:7777"}, {"https://10.0.0.2:7777", true, "a:7777"}, {"https://127.0.0.1:8", true, "a:7777"},
		{"http://b:1", false, "b:1"},
		{"http://10.0.0.2:7777", true, ""}, // the token would be sent without encryption
		{"http://127.0.0.1:8", false, ""}, {"http://10.0.0.2:1", false, ""},
	} {
		if got := saved.loginFor(tt.base, tt.hasScheme); got != tt.want {
			t.Errorf("%s: %q; want %q", tt.base, got, tt.want)
		}
	}
}

// A login whose token is limited to one workspace selects that workspace, unless another setting
// overrides it.
func TestLoginWorkspace(t *testing.T) {
	t.Parallel()
	config := t.TempDir()
	login := savedContext{URL: "http://a:7777", Token: "t", Workspace: onlyWorkspace([]string{"team/joe"})}
	for _, c := range []struct{ flag, envVar, host, want string }{
		{"", "", "", "team/joe"}, {"staging", "dev", "", "staging"}, {"", "dev", "", "dev"}, {"default", "", "", "default"}, {"", "", "b:7777", "default"},
	} {
		a, _, _ := plainApp()
		env := map[string]string{"XDG_CONFIG_HOME": config, "COFLUX_WORKSPACE": c.envVar, "COFLUX_HOST": c.host}
		a.env = func(name string) (string, bool) { return env[name], env[name] != "" }
		if err := a.writeContexts(savedContexts{Current: "a:7777", Contexts: map[string]savedContext{"a:7777": login}}); err != nil {
			t.Fatal(err)
		}
		flags := a.opts.flags()
		if c.flag != "" {
			if err := flags.Set("workspace", c.flag); err != nil {
				t.Fatal(err)
			}
		}
		if err := a.resolve(flags); err != nil {
			t.Fatal(err)
		}
		if _, err := a.client(); err != nil || a.opts.workspace != c.want {
			t.Errorf("%+v: %q, %v", c, a.opts.workspace, err)
		}
	}
	for _, patterns := range [][]string{nil, {"*"}, {"team/*"}, {"a", "b"}} {
		if got := onlyWorkspace(patterns); got != "" {
			t.Errorf("%q: %q", patterns, got)
		}
	}
}
