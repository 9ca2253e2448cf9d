package daemon

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/term"

	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

func isTerminal(w io.Writer) bool {
	file, ok := w.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// announceAccess makes the node print how to access a new mesh. By default only a terminal gets
// tokens, because any other output is usually kept in a log.
func (s *settings) announceAccess(out io.Writer, onTerminal bool) {
	switch {
	case !s.printTokens:
	case onTerminal || s.provided["print-tokens"]:
		s.cfg.OnSecured = func(url, token string) {
			fmt.Fprintf(out, "Clients of %s need a token.\n  The initial admin token:  %s\n", url, token)
		}
		s.cfg.OnCreated = func(i config.JoinInstructions) { printJoinInstructions(out, s.cfg, i) }
	default:
		s.cfg.OnSecured = func(url, _ string) {
			fmt.Fprintf(out, "Clients of %s need a token.\n", url)
			printAdminTokenCommand(out, s.cfg.DataDir)
		}
		s.cfg.OnCreated = func(i config.JoinInstructions) {
			fmt.Fprintln(out, "Created a new mesh. Traffic between the nodes is encrypted.")
			fmt.Fprintf(out, "  Web UI:         %s\n", i.URL)
			if i.AdminToken != "" {
				printAdminTokenCommand(out, s.cfg.DataDir)
			}
			fmt.Fprintln(out, "  Add a machine:  'coflux join-token' prints the command")
		}
	}
}

func printAdminTokenCommand(out io.Writer, dataDir string) {
	if absolute, err := filepath.Abs(dataDir); err == nil {
		dataDir = absolute
	}
	fmt.Fprintf(out, "  Get a token:    coflux-node admin-token --data-dir %s\n", escape.QuotePath(dataDir))
	fmt.Fprintln(out, "                  (run it on this machine; a node prints tokens only to a terminal)")
}

// printJoinInstructions prints the next steps for the user who created a mesh.
func printJoinInstructions(out io.Writer, cfg config.Config, i config.JoinInstructions) {
	modules := ""
	for _, r := range cfg.Repos {
		modules += " --repo " + r
	}
	cwd, _ := filepath.Abs(".")
	for _, p := range cfg.Path {
		if dir, err := filepath.Abs(p); err == nil && dir != cwd {
			modules += " --path " + p
		}
	}
	admin := ""
	if i.AdminToken != "" {
		admin = "    admin token: " + i.AdminToken
	}
	fmt.Fprintf(out, `Created a new mesh. Traffic between the nodes is encrypted.
  Add a machine:  COFLUX_JOIN_TOKEN=%s coflux-node --join %s%s
                  (valid for %s and up to %d machines; 'coflux join-token' creates more)
  Web UI:         %s%s
`, i.JoinToken, i.JoinAddress, modules, strings.TrimSuffix(i.TTL.String(), "0m0s"), i.Uses, i.URL, admin)
}
