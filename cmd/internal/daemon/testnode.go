package daemon

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/cmd/internal/version"
	"github.com/coflux-mesh/coflux/node"
	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// testNodeMain runs the temporary node of the pytest plugin, which passes a socket as stdin. It
// exits, and removes its files, when the socket is closed.
func testNodeMain(program string, args []string, _ func(string) (string, bool), _, stderr io.Writer) int {
	conn, err := net.FileConn(os.Stdin)
	if err != nil || len(args) > 0 || conn.LocalAddr().Network() != "unix" {
		fmt.Fprintf(stderr, "%s is started by the pytest plugin: use the coflux_mesh fixture in a test\n", program)
		return exitUsage
	}
	dir, err := os.MkdirTemp("", "coflux-pytest-")
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitFailed
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	context.AfterFunc(ctx, func() { conn.Close() })
	err = node.ServeTests(ctx, dir, version.String(), conn, hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: stderr}))
	for range 10 { // the node may still be creating files
		if confine.RemoveTree(dir) == nil {
			break
		}
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitFailed
	}
	return 0
}
