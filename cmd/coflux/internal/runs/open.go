package runs

import (
	"context"
	"fmt"
	"os/exec"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// OpenWebUI opens the web UI in the browser.
func OpenWebUI(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) (err error) {
	link := a.WebURL(c, "runs")
	if len(args) > 0 {
		if link, err = a.WebURLFor(ctx, c, workspace, args[0]); err != nil {
			return err
		}
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]string{"url": link})
	}
	if program := a.Browser(); len(program) > 0 && a.StdoutTTY && cli.StartBrowser(exec.Command(program[0], append(program[1:], link)...)) {
		a.Logf("Opened %s", link)
		return nil
	}
	_, err = fmt.Fprintln(a.Stdout, link)
	return err
}
