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
Opens the page of a run or of a workflow in the browser, or the list of runs. Where there is no browser, as on a machine that you have reached
by ssh, it prints the address.

  coflux open RhT9xQz
  coflux open shop.flows/report
`

// openPage opens a page in the browser.
func openPage(ctx context.Context, a *app, c *client.Client, workspace string, args []string) (err error) {
	address := a.page(c, "runs")
	if len(args) > 0 {
		if address, err = a.pageAbout(ctx, c, workspace, args[0]); err != nil {
			return err
		}
	}
	if a.json() {
		return a.printJSONValue(map[string]string{"url": address})
	}
	if program := a.browser(); len(program) > 0 && a.stdoutTTY && opened(exec.Command(program[0], append(program[1:], address)...)) {
		a.say("Opened %s", address)
		return nil
	}
	_, err = fmt.Fprintln(a.stdout, address)
	return err
}

// opened starts a browser, and tells whether that worked. Some go on until their window is closed.
func opened(browser *exec.Cmd) bool {
	if browser.Start() != nil {
		return false
	}
	ended := make(chan error, 1)
	go func() { ended <- browser.Wait() }()
	select {
	case err := <-ended:
		return err == nil
	case <-time.After(2 * time.Second):
		return true
	}
}

// pageAbout is the address of the page about a run, or about a workflow.
func (a *app) pageAbout(ctx context.Context, c *client.Client, workspace, word string) (string, error) {
	run, _, _ := strings.Cut(word, ":")
	if lone.MatchString(run) {
		_, err := c.Run(ctx, workspace, run)
		if err == nil {
			return a.page(c, "run", run), nil
		}
		if !client.IsCode(err, client.CodeNotFound) {
			return "", fmt.Errorf("failed to get run: %w", err)
		}
	}
	module, name, err := a.resolveWorkflow(ctx, word)
	if err != nil {
		return "", clierr.WithHint(fmt.Errorf("there is no run and no workflow %s", word), hintFor(err))
	}
	if _, err := registered(ctx, c, workspace, module, name); err != nil {
		return "", err
	}
	return a.page(c, "workflows", module, name), nil
}

// page is the address of a view of the page, on the node that has answered.
func (a *app) page(c *client.Client, view ...string) string {
	for i, part := range view {
		view[i] = url.PathEscape(part)
	}
	return c.Node() + "/#/" + strings.Join(view, "/") + "?" + url.Values{"workspace": {a.opts.workspace}}.Encode()
}

// browser is the command that opens an address in the user's browser, nil if there is none. Over ssh, it would open on the wrong machine.
func (a *app) browser() []string {
	if browser, _, _ := strings.Cut(a.getenv("BROWSER"), ":"); browser != "" { // others may follow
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
