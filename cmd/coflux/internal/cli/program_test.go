package cli_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// A printed command includes --host, unless the settings already select that node.
func TestPrintedCommandsIncludeHost(t *testing.T) {
	t.Parallel()
	login := cli.SavedContexts{Current: "a:7777", Contexts: map[string]cli.SavedContext{"a:7777": {URL: "https://a:7777"}}}
	for _, tt := range []struct {
		saved                  cli.SavedContexts
		host, node, wantSuffix string
	}{
		{cli.SavedContexts{}, "", "http://127.0.0.1:7777", ""},
		{cli.SavedContexts{}, "", "http://127.0.0.1:8777", " --host 127.0.0.1:8777"},
		{cli.SavedContexts{}, "127.0.0.1:8777", "http://127.0.0.1:8777", ""},
		{cli.SavedContexts{}, "10.0.0.1", "http://127.0.0.1:7777", " --host 127.0.0.1:7777"},
		{login, "", "http://127.0.0.1:7777", " --host 127.0.0.1:7777"},
		{login, "localhost", "http://127.0.0.1:7777", ""},
	} {
		a, _, _ := clitest.PlainApp()
		a.Saved, a.Env = tt.saved, func(name string) (string, bool) { return tt.host, name == "COFLUX_HOST" }
		if got := a.Program(&client.Client{Base: tt.node}); !strings.HasSuffix(got, cli.Program()+tt.wantSuffix) {
			t.Errorf("%+v: %q", tt, got)
		}
	}
}
