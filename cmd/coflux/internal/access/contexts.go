package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// Login implements 'coflux login'.
func Login(ctx context.Context, a *cli.App, args []string) error {
	if slices.ContainsFunc(args, trust.ContainsToken) {
		return cli.ErrTokenOnCommandLine
	}
	if len(args) != 1 {
		return clierr.WithHint(errors.New("specify the mesh to log in to: coflux login https://HOST:7777, with the URL of any node in the mesh"),
			"an administrator can create a token for you with 'coflux tokens create'; a mesh on this machine needs no login")
	}
	if !strings.Contains(args[0], "://") && a.Opts.Secure == nil {
		if base, err := cli.BaseURL(args[0], nil); err == nil {
			args[0] = "https" + strings.TrimPrefix(base, "http")
		}
	}
	base, err := cli.BaseURL(args[0], a.Opts.Secure)
	if err != nil {
		return err
	}
	token, err := promptToken(ctx, a)
	if err != nil {
		return fmt.Errorf("read the token: %w", err)
	}
	if _, err := trust.ParseToken(trust.APIPrefix, token); err != nil {
		return clierr.WithHint(fmt.Errorf("this token cannot be used: %w", err), "an administrator of the mesh can create one with 'coflux tokens create'; copy the entire token")
	}
	c := a.NewClient(token, base)
	doc, err := c.Discover(ctx)
	if err != nil {
		err = fmt.Errorf("login failed, and nothing was saved: %w", err)
		if apiErr := (*client.Error)(nil); !errors.As(err, &apiErr) && !errors.Is(err, trust.ErrOtherMesh) && !errors.Is(err, trust.ErrClock) {
			return clierr.WithHint(err, "use the URL of a node's web UI, which is https://HOST:7777 unless the node has a different --http-port")
		}
		return err
	}
	saved, err := a.ReadContexts()
	if err != nil {
		return err
	}
	name := base[strings.Index(base, "://")+3:]
	login := cli.SavedContext{URL: base, Token: token, Workspace: cli.OnlyWorkspace(doc.Value.Access["workspaces"])}
	if nodes, err := c.Addresses(ctx); err == nil { // otherwise a later command fetches them
		login.Nodes, login.FetchedAt = nodes, a.Now().Unix()
	}
	saved.Current, saved.Contexts[name] = name, login
	if err := a.WriteContexts(saved); err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]any{"context": name, "role": doc.Value.Role, "workspaces": doc.Value.Access["workspaces"]})
	}
	a.Note("Logged in to %s with role %s. Commands use this mesh unless --host or COFLUX_HOST is set.", name, doc.Value.Role)
	if login.Workspace != "" {
		a.Note("They use workspace %s, the only one that the token can access.", login.Workspace)
	}
	return nil
}

// promptToken reads a token from the terminal, without echo, or from stdin.
func promptToken(ctx context.Context, a *cli.App) (string, error) {
	if a.Password == nil {
		text, err := a.ReadStdin()
		return strings.TrimSpace(text), err
	}
	fmt.Fprint(a.Stderr, "Token (input is hidden): ")
	text, err := a.Password(ctx)
	fmt.Fprintln(a.Stderr)
	return strings.TrimSpace(string(text)), err
}

// Logout removes a saved login.
func Logout(_ context.Context, a *cli.App, args []string) error {
	saved, err := a.ReadContexts()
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
	if err := a.WriteContexts(saved); err != nil {
		return err
	}
	return a.Report(map[string]string{"context": name}, "Logged out of %s. The token itself is still valid; use 'coflux tokens revoke' to revoke it.\n", cli.Printable(name))
}

// ListOrSwitchContexts lists the logins, or switches to one.
func ListOrSwitchContexts(_ context.Context, a *cli.App, args []string) error {
	saved, err := a.ReadContexts()
	if err != nil {
		return err
	}
	if len(args) > 0 {
		if _, ok := saved.Contexts[args[0]]; !ok {
			return clierr.WithHint(fmt.Errorf("you are not logged in to %s", args[0]), "'coflux contexts' lists the logins")
		}
		saved.Current = args[0]
		if err := a.WriteContexts(saved); err != nil {
			return err
		}
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]any{"current": saved.Current, "contexts": slices.Sorted(maps.Keys(saved.Contexts))})
	}
	if len(saved.Contexts) == 0 {
		a.Note("No logins are saved.")
	}
	for _, name := range slices.Sorted(maps.Keys(saved.Contexts)) {
		mark := " "
		if name == saved.Current {
			mark = "*"
		}
		a.Note("%s %s", mark, saved.Contexts[name].URL)
	}
	return nil
}
