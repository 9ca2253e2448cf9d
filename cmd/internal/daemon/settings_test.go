package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/node/config"
)

func environment(m map[string]string) func(string) (string, bool) {
	return func(k string) (string, bool) {
		v, ok := m[k]
		return v, ok
	}
}

func TestPrecedence(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "node.toml")
	text := "repo = [\"file.one\", \"file.two\"]\nname = \"file\"\nhttp-port = 1000\ngossip_port = 1001\npeer_port = 1002\nreload = true\ndrain_timeout = \"7s\"\nprovides = [\"gpu\", \"region:eu\"]\nkill_grace = \"5s\"\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newSettings()
	err := s.parse([]string{"--http-port", "3000", "--join=a:1,b:2", "--join", "c:3"}, environment(map[string]string{
		"COFLUX_NODE_CONFIG": file, "COFLUX_NODE_HTTP_PORT": "2000", "COFLUX_NODE_GOSSIP_PORT": "2001",
		"COFLUX_NODE_INSECURE": "1", "COFLUX_NODE_PATH": "x,y", "COFLUX_NODE_NAME": "", "COFLUX_NODE_LIMIT": "memory=2G,cpu=60", "COFLUX_NODE_ACCEPTS": "disk:ssd,disk:nvme",
	}))
	if err != nil {
		t.Fatal(err)
	}
	want := config.Default()
	want.HTTPPort, want.GossipPort, want.PeerPort = 3000, 2001, 1002
	want.Join, want.Repos, want.Path = []string{"a:1", "b:2", "c:3"}, []string{"file.one", "file.two"}, []string{"x", "y"}
	want.Limits = []string{"memory=2G", "cpu=60"}
	want.KillGrace = 5 * time.Second
	want.Provides, want.Accepts = []string{"gpu", "region:eu"}, []string{"disk:ssd", "disk:nvme"}
	want.Name, want.Reload, want.Insecure, want.DrainTimeout = "file", true, true, 7*time.Second
	if diff := cmp.Diff(want, s.cfg, cmpopts.IgnoreUnexported(config.Config{}, want.Settings)); diff != "" {
		t.Error(diff)
	}
}

// TestEveryFieldHasAFlag fails if a configuration field cannot be set.
func TestEveryFieldHasAFlag(t *testing.T) {
	t.Parallel()
	s := newSettings()
	set := func(f *pflag.Flag) {
		for _, v := range []string{"7", fmt.Sprint(f.DefValue != "true"), "7s"} {
			if f.Value.Set(v) == nil {
				return
			}
		}
	}
	for _, g := range s.groups {
		g.flags.VisitAll(set)
	}
	if err := s.parse([]string{"--workspace=8", "--run-as=8"}, environment(nil)); err != nil { // their second values
		t.Fatal(err)
	}
	before := reflect.ValueOf(config.Default())
	after := reflect.ValueOf(s.cfg)
	forTests := []string{"RepairGrace", "ReaderGrace", "SyncInterval", "StableFor", "TestClock"}
	for i := range after.NumField() {
		field := after.Type().Field(i)
		name := field.Name
		if slices.Contains([]string{"Version", "Secret", "JoinToken", "OnCreated", "OnSecured", "OnStarted", "Flags", "RecentLog", "NewestSchema"}, name) || !field.IsExported() {
			continue
		}
		if slices.Contains(forTests, name) {
			continue
		}
		if reflect.DeepEqual(before.Field(i).Interface(), after.Field(i).Interface()) {
			t.Errorf("no flag sets %s", name)
		}
	}
}

func TestUnknownEnvVars(t *testing.T) {
	t.Parallel()
	got := newSettings().unknownEnvVars([]string{"COFLUX_NODE_HTTP_PORT=1", "COFLUX_NODE_HTTP_PROT=1", "COFLUX_NODE_CONFIG=a", "COFLUX_NODE_HELP=1", "COFLUX_TOKEN=x", "HOME=/"})
	if want := []string{"COFLUX_NODE_HTTP_PROT", "COFLUX_NODE_HELP"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A renamed setting still works as a flag, as an environment variable and in files, and its current
// name is reported.
func TestExpectingOneNodeCreatesMesh(t *testing.T) {
	t.Parallel()
	s := newSettings()
	err := s.parse([]string{"--bootstrap-expect", "1"}, environment(nil))
	if err != nil || s.check() != nil || !s.cfg.NewMesh {
		t.Errorf("%v, %+v", err, s.cfg)
	}
}

func TestUnknownConfigKey(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{"http_prot = 1": "(did you mean http-port?)", "colour = 1": ".toml: the keys are"} {
		file := filepath.Join(t.TempDir(), "node.toml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		err := newSettings().parse([]string{"--config", file}, func(string) (string, bool) { return "", false })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error containing %s", text, err, want)
		}
	}
}

func TestSeveralWorkspaces(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "node.toml")
	if err := os.WriteFile(file, []byte(`workspace = ["live", "pr/*"]`+"\nrun-as = 'one'\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ args, variable, want string }{
		{"", "", `default [] "" ""`},
		{"--workspace live --workspace pr/* --run-as one --run-as two", "", `live [pr/*] "one" "two"`},
		{"--config " + file, "", `live [pr/*] "one" ""`},
		{"--config " + file, "a, b,*", `a [b *] "one" ""`},
		{"--workspace pr/*", "", "the first --workspace cannot be a pattern"},
		{"--workspace=", "", "--workspace is empty"},
		{"--run-as a,b,c", "", "more than two users"},
	} {
		s := newSettings()
		err := s.parse(strings.Fields(c.args), environment(map[string]string{"COFLUX_NODE_WORKSPACE": c.variable}))
		got := fmt.Sprintf("%s %v %q %q", s.cfg.Workspace, s.cfg.SecondaryWorkspaces, s.cfg.RunAs, s.cfg.SecondaryRunAs)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q with the variable %q: got %s, want %s", c.args, c.variable, got, c.want)
		}
	}
}
