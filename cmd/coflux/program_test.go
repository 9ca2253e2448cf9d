package main

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// A printed command includes --host, unless the settings already select that node.
func TestPrintedCommandsIncludeHost(t *testing.T) {
	t.Parallel()
	login := savedContexts{Current: "a:7777", Contexts: map[string]savedContext{"a:7777": {URL: "https://a:7777"}}}
	for _, tt := range []struct {
		saved                  savedContexts
		host, node, wantSuffix string
	}{
		{savedContexts{}, "", "http://127.0.0.1:7777", ""},
		{savedContexts{}, "", "http://127.0.0.1:8777", " --host 127.0.0.1:8777"},
		{savedContexts{}, "127.0.0.1:8777", "http://127.0.0.1:8777", ""},
		{savedContexts{}, "10.0.0.1", "http://127.0.0.1:7777", " --host 127.0.0.1:7777"},
		{login, "", "http://127.0.0.1:7777", " --host 127.0.0.1:7777"},
		{login, "localhost", "http://127.0.0.1:7777", ""},
	} {
		a, _, _ := plainApp()
		a.saved, a.env = tt.saved, func(name string) (string, bool) { return tt.host, name == "COFLUX_HOST" }
		if got := a.program(&client.Client{Base: tt.node}); !strings.HasSuffix(got, program()+tt.wantSuffix) {
			t.Errorf("%+v: %q", tt, got)
		}
	}
}
