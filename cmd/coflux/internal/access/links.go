package access

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const LinksHelp = `Anyone with the link can start this one workflow from the desk, without logging in, and sees only
the runs started from their own browser. The link contains a secret, so it is shown only once.
'coflux tokens list' lists it, and 'coflux tokens revoke' revokes it before it expires.

  coflux links create office/monthly_report --expires 2027-01-31 --name "tax adviser"`

// LinksCreateOptions implements 'coflux links create', which creates a link to the desk.
type LinksCreateOptions struct{ name, expires string }

func (o *LinksCreateOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.name, "name", "", "name of the recipient, shown in 'coflux tokens list' and in the list of runs")
	f.StringVar(&o.expires, "expires", "", "expire the link at `TIME`: in 14d or 12h, or on 2027-01-31 (required)")
}

func (o *LinksCreateOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	if o.expires == "" {
		return errors.New("a link needs an expiration: add --expires 14d or --expires 2027-01-31")
	}
	expiresAt, err := human.ParseFuture(o.expires, a.Now())
	if err != nil {
		return fmt.Errorf("--expires: %w", err)
	}
	module, target, err := a.ResolveWorkflow(ctx, args[0])
	if err != nil {
		return err
	}
	c, workspace, err := a.EnsureWorkspace(ctx)
	if err != nil {
		return err
	}
	if _, err := cli.RegisteredParameters(ctx, c, workspace, module, target); err != nil {
		return err
	}
	token, id, err := c.CreateToken(ctx, client.NewToken{Name: o.name, Role: "link:" + module + "/" + target, Workspaces: []string{a.Opts.Workspace}, ExpiresAt: expiresAt.Unix()})
	if err != nil {
		return err
	}
	link := c.Node() + "/do/" + url.PathEscape(strings.ReplaceAll(target, "_", "-")) + "#" + token
	if a.JSON() {
		return a.PrintJSONValue(map[string]string{"id": id, "link": link})
	}
	if c.Token == "" {
		a.Logf("warning: this mesh does not require tokens, so anyone who can reach it has full access, with or without the link")
	}
	a.Logf("This link is shown only once. It works until %s, or until you run: coflux tokens revoke %s", formatUnixSeconds(expiresAt.Unix()), id)
	_, err = fmt.Fprintln(a.Stdout, link)
	return err
}
