package main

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

const openHelp = `
Opens a run, a workflow or the list of runs in the web UI. If no browser is available, for example
over SSH, the command prints the URL.

  coflux open RhT9xQz
  coflux open shop.flows/report
`

// openWebUI opens the web UI in the browser.
func openWebUI(ctx context.Context, a *app, c *client.Client, workspace string, args []string) (err error) {
	link := a.webURL(c, "runs")
	if len(args) > 0 {
		if link, err = a.webURLFor(ctx, c, workspace, args[0]); err != nil {
			return err
		}
	}
	if a.json() {
		return a.printJSONValue(map[string]string{"url": link})
	}
	if program := a.browser(); len(program) > 0 && a.stdoutTTY && startBrowser(exec.Command(program[0], append(program[1:], link)...)) {
		a.logf("Opened %s", link)
		return nil
	}
	_, err = fmt.Fprintln(a.stdout, link)
	return err
}

// startBrowser starts a browser and reports whether that succeeded. Some browsers do not exit until
// their window is closed.
func startBrowser(browser *exec.Cmd) bool {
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

// webURLFor returns the web UI's URL for a run or a workflow.
func (a *app) webURLFor(ctx context.Context, c *client.Client, workspace, arg string) (string, error) {
	run, _, _ := strings.Cut(arg, ":")
	if bareName.MatchString(run) {
		_, err := c.Run(ctx, workspace, run)
		if err == nil {
			return a.webURL(c, "run", run), nil
		}
		if !client.IsCode(err, client.CodeNotFound) {
			return "", fmt.Errorf("failed to get run: %w", err)
		}
	}
	module, name, err := a.resolveWorkflow(ctx, arg)
	if err != nil {
		return "", clierr.WithHint(fmt.Errorf("no run or workflow named %s", arg), hintFor(err))
	}
	if _, err := registeredParameters(ctx, c, workspace, module, name); err != nil {
		return "", err
	}
	return a.webURL(c, "workflows", module, name), nil
}

// webURL returns the URL of a view of the web UI, on the node that responded.
func (a *app) webURL(c *client.Client, view ...string) string {
	for i, part := range view {
		view[i] = url.PathEscape(part)
	}
	return c.Node() + "/#/" + strings.Join(view, "/") + "?" + url.Values{"workspace": {a.opts.workspace}}.Encode()
}

// browser returns the command that opens a URL in the user's browser, or nil if there is none. Over
// SSH, a browser would open on the wrong machine.
func (a *app) browser() []string {
	if browser, _, _ := strings.Cut(a.getenv("BROWSER"), ":"); browser != "" { // the first of a list
		return strings.Fields(browser)
	}
	switch {
	case a.getenv("SSH_CONNECTION") != "":
		return nil
	case runtime.GOOS == "darwin":
		return []string{"open"}
	case runtime.GOOS == "windows":
		return []string{"rundll32", "url.dll,FileProtocolHandler"}
	case a.getenv("DISPLAY") == "" && a.getenv("WAYLAND_DISPLAY") == "":
		return nil
	}
	return []string{"xdg-open"}
}
