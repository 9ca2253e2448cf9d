package cli

import (
	"context"
	"fmt"
	"net/url"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const OpenHelp = `
Opens a run, a workflow or the list of runs in the web UI. If no browser is available, for example
over SSH, the command prints the URL.

  coflux open RhT9xQz
  coflux open shop.flows/report
`

// StartBrowser starts a browser and reports whether that succeeded. Some browsers do not exit until
// their window is closed.
func StartBrowser(browser *exec.Cmd) bool {
	if browser.Start() != nil {
		return false
	}
	exited := make(chan error, 1)
	go func() { exited <- browser.Wait() }()
	select {
	case err := <-exited:
		return err == nil
	case <-time.After(2 * time.Second):
		return true
	}
}

// WebURLFor returns the web UI's URL for a run or a workflow.
func (a *App) WebURLFor(ctx context.Context, c *client.Client, workspace, arg string) (string, error) {
	run, _, _ := strings.Cut(arg, ":")
	if BareName.MatchString(run) {
		_, err := c.Run(ctx, workspace, run)
		if err == nil {
			return a.WebURL(c, "run", run), nil
		}
		if !client.IsCode(err, client.CodeNotFound) {
			return "", fmt.Errorf("failed to get run: %w", err)
		}
	}
	module, name, err := a.ResolveWorkflow(ctx, arg)
	if err != nil {
		return "", clierr.WithHint(fmt.Errorf("no run or workflow named %s", arg), HintFor(err))
	}
	if _, err := RegisteredParameters(ctx, c, workspace, module, name); err != nil {
		return "", err
	}
	return a.WebURL(c, "workflows", module, name), nil
}

// WebURL returns the URL of a view of the web UI, on the node that responded.
func (a *App) WebURL(c *client.Client, view ...string) string {
	for i, part := range view {
		view[i] = url.PathEscape(part)
	}
	return c.Node() + "/#/" + strings.Join(view, "/") + "?" + url.Values{"workspace": {a.Opts.Workspace}}.Encode()
}

// Browser returns the command that opens a URL in the user's browser, or nil if there is none. Over
// SSH, a browser would open on the wrong machine.
func (a *App) Browser() []string {
	if browser, _, _ := strings.Cut(a.Getenv("BROWSER"), ":"); browser != "" { // the first of a list
		return strings.Fields(browser)
	}
	switch {
	case a.Getenv("SSH_CONNECTION") != "":
		return nil
	case runtime.GOOS == "darwin":
		return []string{"open"}
	case runtime.GOOS == "windows":
		return []string{"rundll32", "url.dll,FileProtocolHandler"}
	case a.Getenv("DISPLAY") == "" && a.Getenv("WAYLAND_DISPLAY") == "":
		return nil
	}
	return []string{"xdg-open"}
}
