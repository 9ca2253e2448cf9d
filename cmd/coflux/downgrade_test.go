package main

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestEndOfDowngradeIsConfirmed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		command, answer string
		script, asks    bool
		status, applied int
	}{
		"confirmed":      {answer: "y\n", asks: true, applied: 1},
		"declined":       {answer: "\n", asks: true, status: cli.StatusFailed},
		"Ctrl-C":         {asks: true, status: cli.StatusFailed},
		"script":         {script: true, applied: 1},
		"JSON":           {command: "workspaces pause -o json", applied: 1},
		"Ctrl-C in bulk": {command: "failures retry Rbad", asks: true, status: cli.StatusFailed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := clitest.NewFakeNode()
			defer n.Close()
			var applied atomic.Int32
			others := n.Config.Handler
			n.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				switch {
				case r.Method != http.MethodPost:
					others.ServeHTTP(w, r)
				case r.URL.Path == "/api/change_runs" && !bytes.Contains(body, []byte("the cursor")): // it only counts
					_, _ = io.WriteString(w, `{"total":1,"cursor":"the cursor"}`)
				case r.Header.Get(apitype.KeepDowngradeHeader) == "true":
					clitest.Refuse(w, http.StatusConflict, `{"error":"would_end_downgrade","message":"no way back"}`)
				default:
					applied.Add(1)
					w.Header().Set(apitype.DowngradeEndedHeader, "no way back")
					_, _ = io.WriteString(w, "{}")
				}
			})
			a, _, stderr := clitest.TerminalApp(n, 24)
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			if !c.script {
				a.ReadLine = func() (string, error) {
					if c.answer == "" {
						interrupt()
						<-t.Context().Done()
					}
					return c.answer, nil
				}
			}
			status := execute(ctx, a, strings.Fields(cmp.Or(c.command, "workspaces pause")))
			if status != c.status || int(applied.Load()) != c.applied {
				t.Errorf("status %d, applied %d times; want %d and %d\n%s", status, applied.Load(), c.status, c.applied, stderr)
			}
			if c.applied == 0 && !strings.Contains(stderr.String(), "the change was not made") {
				t.Errorf("stderr does not say that nothing has changed: %s", stderr)
			}
			if text := stderr.String(); strings.Count(text, "warning: no way back") != 1 || strings.Contains(text, "[y/N]") != c.asks {
				t.Errorf("stderr is %q", text)
			}
		})
	}
}
