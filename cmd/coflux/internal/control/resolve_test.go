package control_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/control"
	"github.com/coflux-mesh/coflux/node/api/client"
)

func TestAnswerIsBoundToItsAttempt(t *testing.T) {
	t.Parallel()
	inner := clitest.NewFakeNode()
	t.Cleanup(inner.Close)
	mux := http.NewServeMux()
	mux.Handle("/", inner.Config.Handler)
	mux.HandleFunc("GET /topics/workspaces/W1/runs/R1/unknown_outcomes", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"effects":[{"stepId":"R1:2","at":5},{"stepId":"R1:3","at":7}]}`)
	})
	mux.HandleFunc("POST /api/resolve_outcome", func(w http.ResponseWriter, r *http.Request) {
		var req client.ResolveOutcomeRequest
		if err := json.NewDecoder(r.Body).Decode(&req); err != nil || req.At != 7 {
			t.Errorf("got %+v, %v", req, err)
		}
		_, _ = io.WriteString(w, `{"reason":"it was dismissed"}`)
	})
	node := httptest.NewServer(mux)
	t.Cleanup(node.Close)
	a, _, _ := clitest.TerminalApp(&clitest.FakeNode{Server: node}, 24)
	a.Opts.Host = node.Listener.Addr().String()
	a.Opts.Workspace = "default"
	var o control.ResolveOptions
	flags := pflag.NewFlagSet("resolve", pflag.ContinueOnError)
	o.AddFlags(flags)
	if err := flags.Parse([]string{"--no-effect"}); err != nil {
		t.Fatal(err)
	}
	if err := o.Run(t.Context(), a, []string{"R1:3"}); err != nil {
		t.Fatal(err)
	}
}
