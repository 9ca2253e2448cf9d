package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const linksHelp = `Anyone with the link can start this one workflow from the desk, without logging in, and sees only
the runs started from their own browser. The link contains a secret, so it is shown only once.
'coflux tokens list' lists it, and 'coflux tokens revoke' revokes it before it expires.

  coflux links create office/monthly_report --expires 2027-01-31 --name "tax adviser"`

// linksCreateOptions implements 'coflux links create', which creates a link to the desk.
type linksCreateOptions struct{ name, expires string }

func (o *linksCreateOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.name, "name", "", "name of the recipient, shown in 'coflux tokens list' and in the list of runs")
	f.StringVar(&o.expires, "expires", "", "expire the link at `TIME`: in 14d or 12h, or on 2027-01-31 (required)")
}

func (o *linksCreateOptions) run(ctx context.Context, a *app, args []string) error {
	if o.expires == "" {
		return errors.New("a link needs an expiration: add --expires 14d or --expires 2027-01-31")
	}
	expiresAt, err := human.ParseFuture(o.expires, a.now())
	if err != nil {
		return fmt.Errorf("--expires: %w", err)
	}
	module, target, err := a.resolveWorkflow(ctx, args[0])
	if err != nil {
		return err
	}
	c, workspace, err := a.ensureWorkspace(ctx)
	if err != nil {
		return err
	}
	if _, err := registeredParameters(ctx, c, workspace, module, target); err != nil {
		return err
	}
	token, id, err := c.CreateToken(ctx, client.NewToken{Name: o.name, Role: "link:" + module + "/" + target, Workspaces: []string{a.opts.workspace}, ExpiresAt: expiresAt.Unix()})
	if err != nil {
		return err
	}
	link := c.Node() + "/do/" + url.PathEscape(strings.ReplaceAll(target, "_", "-")) + "#" + token
	if a.json() {
		return a.printJSONValue(map[string]string{"id": id, "link": link})
	}
	if c.Token == "" {
		a.logf("warning: this mesh does not require tokens, so anyone who can reach it has full access, with or without the link")
	}
	a.logf("This link is shown only once. It works until %s, or until you run: coflux tokens revoke %s", formatUnixSeconds(expiresAt.Unix()), id)
	_, err = fmt.Fprintln(a.stdout, link)
	return err
}
