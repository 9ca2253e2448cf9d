package main

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
)

// A command fails over to another of the login's nodes when the first is down, and the next command
// starts with that node.
func TestLoginSurvivesNodeFailure(t *testing.T) {
	t.Parallel()
	n := clitest.NewFakeNode()
	defer n.Close()
	a, out, errs := clitest.PlainApp()
	config := t.TempDir()
	a.Env = func(name string) (string, bool) {
		return map[string]string{"XDG_CONFIG_HOME": config}[name], name == "XDG_CONFIG_HOME"
	}
	now := time.Now()
	a.Now = func() time.Time { return now }
	deadURL := "http://127.0.0.1:1"
	login := cli.SavedContext{URL: deadURL, Token: "t", Nodes: []string{deadURL, n.URL}, FetchedAt: now.Unix()}
	if err := a.WriteContexts(cli.SavedContexts{Current: "a:7777", Contexts: map[string]cli.SavedContext{"a:7777": login}}); err != nil {
		t.Fatal(err)
	}
	if code := execute(t.Context(), a, []string{"queue"}); code != 0 || !strings.Contains(out.String(), "example1.repo/slow") {
		t.Fatalf("status %d: %s%s", code, out, errs)
	}
	saved, err := a.ReadContexts()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{n.URL, "http://127.0.0.1:8777", deadURL}, saved.Contexts["a:7777"].NodeURLs()); diff != "" {
		t.Error(diff)
	}
}

func TestLoginForURL(t *testing.T) {
	t.Parallel()
	saved := cli.SavedContexts{Current: "a:7777", Contexts: map[string]cli.SavedContext{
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
		if got := saved.LoginFor(tt.base, tt.hasScheme); got != tt.want {
			t.Errorf("%s: %q; want %q", tt.base, got, tt.want)
		}
	}
}

// A login whose token is limited to one workspace selects that workspace, unless another setting
// overrides it.
func TestLoginWorkspace(t *testing.T) {
	t.Parallel()
	config := t.TempDir()
	login := cli.SavedContext{URL: "http://a:7777", Token: "t", Workspace: cli.OnlyWorkspace([]string{"team/joe"})}
	for _, c := range []struct{ flag, envVar, host, want string }{
		{"", "", "", "team/joe"}, {"staging", "dev", "", "staging"}, {"", "dev", "", "dev"}, {"default", "", "", "default"}, {"", "", "b:7777", "default"},
	} {
		a, _, _ := clitest.PlainApp()
		env := map[string]string{"XDG_CONFIG_HOME": config, "COFLUX_WORKSPACE": c.envVar, "COFLUX_HOST": c.host}
		a.Env = func(name string) (string, bool) { return env[name], env[name] != "" }
		if err := a.WriteContexts(cli.SavedContexts{Current: "a:7777", Contexts: map[string]cli.SavedContext{"a:7777": login}}); err != nil {
			t.Fatal(err)
		}
		flags := a.Opts.Flags()
		if c.flag != "" {
			if err := flags.Set("workspace", c.flag); err != nil {
				t.Fatal(err)
			}
		}
		if err := a.Resolve(flags); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Client(); err != nil || a.Opts.Workspace != c.want {
			t.Errorf("%+v: %q, %v", c, a.Opts.Workspace, err)
		}
	}
	for _, patterns := range [][]string{nil, {"*"}, {"team/*"}, {"a", "b"}} {
		if got := cli.OnlyWorkspace(patterns); got != "" {
			t.Errorf("%q: %q", patterns, got)
		}
	}
}
