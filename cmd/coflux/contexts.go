package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/jsonfile"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// savedContexts holds the meshes that this user has logged in to, keyed by HOST:PORT. The Python
// package reads the same file.
type savedContexts struct {
	Current  string                  `json:"current"` // "" = none
	Contexts map[string]savedContext `json:"contexts"`
}

type savedContext struct {
	URL   string `json:"url"` // as given at login
	Token string `json:"token"`
	// Nodes holds the base URLs of the nodes. The first is the one that responded most recently.
	Nodes     []string `json:"nodes,omitempty"`
	FetchedAt int64    `json:"learned,omitempty"` // when Nodes was fetched, in Unix seconds
	// Workspace is set if the token is restricted to a single workspace.
	Workspace string `json:"workspace,omitempty"`
}

// contextsFile returns the path of the saved logins in the user's configuration directory, or "" if
// the environment defines no such directory.
func (a *app) contextsFile() string {
	if dir := a.getenv("XDG_CONFIG_HOME"); dir != "" {
		return filepath.Join(dir, "coflux", "contexts.json")
	}
	if home := cmp.Or(a.getenv("HOME"), a.getenv("USERPROFILE")); home != "" { // Windows sets USERPROFILE
		return filepath.Join(home, ".config", "coflux", "contexts.json")
	}
	return ""
}

func (a *app) readContexts() (s savedContexts, err error) {
	text, err := os.ReadFile(a.contextsFile())
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	} else if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if s.Contexts == nil {
		s.Contexts = map[string]savedContext{}
	}
	if err != nil {
		return s, fmt.Errorf("cannot read the saved logins in %s: %w; remove the file and log in again", a.contextsFile(), err)
	}
	return s, nil
}

// writeContexts replaces the file of saved logins.
func (a *app) writeContexts(s savedContexts) error {
	file := a.contextsFile()
	if file == "" {
		return errors.New("no directory to save the login in: set HOME or XDG_CONFIG_HOME, or use COFLUX_HOST and COFLUX_TOKEN instead")
	}
	return jsonfile.Write(file, s)
}

// nodeURLs returns the base URLs of hosts and the token to use for them: the configured token, or
// else that of the saved login for the first host's mesh. With a mesh token, non-loopback hosts
// without a scheme use HTTPS.
func (a *app) nodeURLs(hosts string) (urls []string, token string, err error) {
	if urls, err = baseURLs(hosts, a.opts.secure); err != nil {
		return nil, "", err
	}
	hostList := strings.Split(hosts, ",")
	if token = a.opts.token; token == "" {
		token = a.saved.Contexts[a.saved.loginFor(urls[0], strings.Contains(hostList[0], "://"))].Token
	}
	for i, host := range hostList {
		parsed, err := url.Parse(urls[i])
		if err != nil {
			return nil, "", err
		}
		if !strings.Contains(host, "://") && a.opts.secure == nil && strings.HasPrefix(token, trust.APIPrefix) && !client.IsLoopback(parsed.Hostname()) {
			urls[i] = "https://" + parsed.Host
		}
	}
	return urls, token, nil
}

const loginHelp = `Prompts for a token, verifies it with the node, and saves it with the URL for the current user, so
that other commands and the Python package use them. If this node does not respond, they fail over
to the other nodes of the mesh, whose URLs are also saved. The token is not echoed as you type, and
can also be read from stdin: coflux login https://10.0.0.1:7777 < token-file

If the token is restricted to a single workspace, commands use that workspace unless a flag, an
environment variable or the configuration file selects another.

The token also identifies its mesh, and is never sent to any other server.`

// login implements 'coflux login'.
func login(ctx context.Context, a *app, args []string) error {
	if slices.ContainsFunc(args, trust.ContainsToken) {
		return errTokenOnCommandLine
	}
	if len(args) != 1 {
		return clierr.WithHint(errors.New("specify the mesh to log in to: coflux login https://HOST:7777, with the URL of any node in the mesh"),
			"an administrator can create a token for you with 'coflux tokens create'; a mesh on this machine needs no login")
	}
	if !strings.Contains(args[0], "://") && a.opts.secure == nil {
		if base, err := baseURL(args[0], nil); err == nil {
			args[0] = "https" + strings.TrimPrefix(base, "http")
		}
	}
	base, err := baseURL(args[0], a.opts.secure)
	if err != nil {
		return err
	}
	token, err := a.promptToken(ctx)
	if err != nil {
		return fmt.Errorf("read the token: %w", err)
	}
	if _, err := trust.ParseToken(trust.APIPrefix, token); err != nil {
		return clierr.WithHint(fmt.Errorf("this token cannot be used: %w", err), "an administrator of the mesh can create one with 'coflux tokens create'; copy the entire token")
	}
	c := a.newClient(token, base)
	doc, err := c.Discover(ctx)
	if err != nil {
		err = fmt.Errorf("login failed, and nothing was saved: %w", err)
		if apiErr := (*client.Error)(nil); !errors.As(err, &apiErr) && !errors.Is(err, trust.ErrOtherMesh) && !errors.Is(err, trust.ErrClock) {
			return clierr.WithHint(err, "use the URL of a node's web UI, which is https://HOST:7777 unless the node has a different --http-port")
		}
		return err
	}
	saved, err := a.readContexts()
	if err != nil {
		return err
	}
	name := base[strings.Index(base, "://")+3:]
	login := savedContext{URL: base, Token: token, Workspace: onlyWorkspace(doc.Value.Access["workspaces"])}
	if nodes, err := c.Addresses(ctx); err == nil { // otherwise a later command fetches them
		login.Nodes, login.FetchedAt = nodes, a.now().Unix()
	}
	saved.Current, saved.Contexts[name] = name, login
	if err := a.writeContexts(saved); err != nil {
		return err
	}
	if a.json() {
		return a.printJSONValue(map[string]any{"context": name, "role": doc.Value.Role, "workspaces": doc.Value.Access["workspaces"]})
	}
	a.note("Logged in to %s with role %s. Commands use this mesh unless --host or COFLUX_HOST is set.", name, doc.Value.Role)
	if login.Workspace != "" {
		a.note("They use workspace %s, the only one that the token can access.", login.Workspace)
	}
	return nil
}

// promptToken reads a token from the terminal, without echo, or from stdin.
func (a *app) promptToken(ctx context.Context) (string, error) {
	if a.password == nil {
		text, err := a.readStdin()
		return strings.TrimSpace(text), err
	}
	fmt.Fprint(a.stderr, "Token (input is hidden): ")
	text, err := a.password(ctx)
	fmt.Fprintln(a.stderr)
	return strings.TrimSpace(string(text)), err
}

// errTokenOnCommandLine is returned for a token passed on the command line.
var errTokenOnCommandLine = clierr.WithHint(errors.New("do not pass a token on the command line: every user of this machine can read it there, and it is saved in the shell history"),
	"set COFLUX_TOKEN, or log in with 'coflux login', which prompts for it; revoke this token with 'coflux tokens revoke' if the machine is shared")

// logout removes a saved login.
func logout(_ context.Context, a *app, args []string) error {
	saved, err := a.readContexts()
	if err != nil {
		return err
	}
	name := saved.Current
	if len(args) > 0 {
		name = args[0]
	}
	if _, ok := saved.Contexts[name]; !ok {
		return clierr.WithHint(errors.New("you are not logged in to that mesh"), "'coflux contexts' lists the logins")
	}
	delete(saved.Contexts, name)
	if saved.Current == name {
		saved.Current = ""
	}
	if err := a.writeContexts(saved); err != nil {
		return err
	}
	return a.report(map[string]string{"context": name}, "Logged out of %s. The token itself is still valid; use 'coflux tokens revoke' to revoke it.\n", printable(name))
}

// listOrSwitchContexts lists the logins, or switches to one.
func listOrSwitchContexts(_ context.Context, a *app, args []string) error {
	saved, err := a.readContexts()
	if err != nil {
		return err
	}
	if len(args) > 0 {
		if _, ok := saved.Contexts[args[0]]; !ok {
			return clierr.WithHint(fmt.Errorf("you are not logged in to %s", args[0]), "'coflux contexts' lists the logins")
		}
		saved.Current = args[0]
		if err := a.writeContexts(saved); err != nil {
			return err
		}
	}
	if a.json() {
		return a.printJSONValue(map[string]any{"current": saved.Current, "contexts": slices.Sorted(maps.Keys(saved.Contexts))})
	}
	if len(saved.Contexts) == 0 {
		a.note("No logins are saved.")
	}
	for _, name := range slices.Sorted(maps.Keys(saved.Contexts)) {
		mark := " "
		if name == saved.Current {
			mark = "*"
		}
		a.note("%s %s", mark, saved.Contexts[name].URL)
	}
	return nil
}
