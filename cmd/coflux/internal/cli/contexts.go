package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/jsonfile"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// SavedContexts holds the meshes that this user has logged in to, keyed by HOST:PORT. The Python
// package reads the same file.
type SavedContexts struct {
	Current  string                  `json:"current"` // "" = none
	Contexts map[string]SavedContext `json:"contexts"`
}

type SavedContext struct {
	URL   string `json:"url"` // as given at login
	Token string `json:"token"`
	// Nodes holds the base URLs of the nodes. The first is the one that responded most recently.
	Nodes     []string `json:"nodes,omitempty"`
	FetchedAt int64    `json:"learned,omitempty"` // when Nodes was fetched, in Unix seconds
	// Workspace is set if the token is restricted to a single workspace.
	Workspace string `json:"workspace,omitempty"`
}

// ContextsFile returns the path of the saved logins in the user's configuration directory, or "" if
// the environment defines no such directory.
func (a *App) ContextsFile() string {
	if dir := a.Getenv("XDG_CONFIG_HOME"); dir != "" {
		return filepath.Join(dir, "coflux", "contexts.json")
	}
	if home := cmp.Or(a.Getenv("HOME"), a.Getenv("USERPROFILE")); home != "" { // Windows sets USERPROFILE
		return filepath.Join(home, ".config", "coflux", "contexts.json")
	}
	return ""
}

func (a *App) ReadContexts() (s SavedContexts, err error) {
	text, err := os.ReadFile(a.ContextsFile())
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	} else if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if s.Contexts == nil {
		s.Contexts = map[string]SavedContext{}
	}
	if err != nil {
		return s, fmt.Errorf("cannot read the saved logins in %s: %w; remove the file and log in again", a.ContextsFile(), err)
	}
	return s, nil
}

// WriteContexts replaces the file of saved logins.
func (a *App) WriteContexts(s SavedContexts) error {
	file := a.ContextsFile()
	if file == "" {
		return errors.New("no directory to save the login in: set HOME or XDG_CONFIG_HOME, or use COFLUX_HOST and COFLUX_TOKEN instead")
	}
	return jsonfile.Write(file, s)
}

// NodeURLs returns the base URLs of hosts and the token to use for them: the configured token, or
// else that of the saved login for the first host's mesh. With a mesh token, non-loopback hosts
// without a scheme use HTTPS.
func (a *App) NodeURLs(hosts string) (urls []string, token string, err error) {
	if urls, err = BaseURLs(hosts, a.Opts.Secure); err != nil {
		return nil, "", err
	}
	hostList := strings.Split(hosts, ",")
	if token = a.Opts.Token; token == "" {
		token = a.Saved.Contexts[a.Saved.LoginFor(urls[0], strings.Contains(hostList[0], "://"))].Token
	}
	for i, host := range hostList {
		parsed, err := url.Parse(urls[i])
		if err != nil {
			return nil, "", err
		}
		if !strings.Contains(host, "://") && a.Opts.Secure == nil && strings.HasPrefix(token, trust.APIPrefix) && !client.IsLoopback(parsed.Hostname()) {
			urls[i] = "https://" + parsed.Host
		}
	}
	return urls, token, nil
}

const LoginHelp = `Prompts for a token, verifies it with the node, and saves it with the URL for the current user, so
that other commands and the Python package use them. If this node does not respond, they fail over
to the other nodes of the mesh, whose URLs are also saved. The token is not echoed as you type, and
can also be read from stdin: coflux login https://10.0.0.1:7777 < token-file

If the token is restricted to a single workspace, commands use that workspace unless a flag, an
environment variable or the configuration file selects another.

The token also identifies its mesh, and is never sent to any other server.`

// ErrTokenOnCommandLine is returned for a token passed on the command line.
var ErrTokenOnCommandLine = clierr.WithHint(errors.New("do not pass a token on the command line: every user of this machine can read it there, and it is saved in the shell history"),
	"set COFLUX_TOKEN, or log in with 'coflux login', which prompts for it; revoke this token with 'coflux tokens revoke' if the machine is shared")
