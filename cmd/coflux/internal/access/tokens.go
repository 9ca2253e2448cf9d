package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const TokensHelp = `A token grants a user or a program access to the mesh. Its role determines what it may do:

  read     view everything
  submit   also start, cancel and rerun runs, answer questions, change schedules, register workflows,
           create workspaces
  worker   also deploy, run tasks ('coflux worker') and send any Python object; equivalent to a shell on
           every node
  operate  like submit, plus manage secrets, limits, calendars and webhooks, pause, rename and archive
           workspaces, repair steps, drain nodes, declare a machine lost
  admin    everything, including alerts, tokens, backups and mesh membership
  desk:GROUP  start the workflows with share="GROUP" at /do/, and view your own runs there;
              view the latest scheduled results of those with share="GROUP:latest";
              desk:office,sales belongs to two groups

A token can be restricted to workspaces: NAME matches one workspace, and PREFIX/* matches all
workspaces under a prefix. A new token cannot grant more than your own. The mesh stores only a hash
of the token, so it is shown only once; pass it to programs in COFLUX_TOKEN.

team/* does not match team itself. Every token can list nodes, but sees a node's modules and tags
only if it has access to that node's workspace.`

// ListTokens lists the access tokens.
func ListTokens(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	doc, err := c.Tokens(ctx)
	if err != nil {
		return err
	}
	return a.PrintList(doc.Raw, tokenRows(doc.Value), noTokens)
}

const noTokens = "No tokens found."

// InspectToken shows one token.
func InspectToken(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	doc, err := c.Tokens(ctx)
	if err != nil {
		return err
	}
	return a.PrintItem(args[0], doc.Raw, tokenRows(doc.Value), noTokens)
}

func tokenRows(tokens map[string]client.Token) [][]string {
	rows := [][]string{{"ID", "Name", "Role", "Workspaces", "Created", "Expires"}}
	ids := slices.SortedFunc(maps.Keys(tokens), func(x, y string) int {
		return int(tokens[x].CreatedAt - tokens[y].CreatedAt)
	})
	for _, id := range ids {
		t := tokens[id]
		name, expires := "", "never"
		if t.Name != nil {
			name = *t.Name
		}
		if t.ExpiresAt != nil {
			expires = formatUnixSeconds(*t.ExpiresAt)
		}
		rows = append(rows, []string{id, name, t.Role, formatWorkspaces(t), formatUnixSeconds(t.CreatedAt), expires})
	}
	return rows
}

func formatUnixSeconds(seconds int64) string { return time.Unix(seconds, 0).Format("2006-01-02 15:04") }

func formatWorkspaces(t client.Token) string {
	text := strings.Join(t.Workspaces, ", ")
	if text == "*" {
		text = "(all)"
	}
	if t.Project != nil {
		text += " in project " + *t.Project
	}
	return text
}

// TokensCreateOptions implements "tokens create".
type TokensCreateOptions struct {
	name, role, expires string
	workspaces          []string
}

func (o *TokensCreateOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.name, "name", "", "name of the user or program that uses the token, shown in 'coflux tokens list'")
	f.StringVar(&o.role, "role", "submit", "`ROLE`: read, submit, worker, operate, admin or desk:GROUP")
	f.StringSliceVar(&o.workspaces, "workspaces", nil, "restrict the token to these comma-separated `PATTERNS` (default: the workspaces of your own token)")
	f.StringVar(&o.expires, "expires", "", "expire the token at `TIME`: in 90d or 12h, or on 2027-01-31 (default: never)")
}

func (o *TokensCreateOptions) Run(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	req := client.NewToken{Name: o.name, Role: o.role, Workspaces: o.workspaces}
	if o.expires != "" {
		at, err := human.ParseFuture(o.expires, a.Now())
		if err != nil {
			return fmt.Errorf("--expires: %w", err)
		}
		req.ExpiresAt = at.Unix()
	}
	token, id, err := c.CreateToken(ctx, req)
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]string{"id": id, "token": token})
	}
	a.Logf("This token is shown only once. Set it as COFLUX_TOKEN, or log in with it: coflux login")
	_, err = fmt.Fprintf(a.Stdout, "Token: %s\n", token)
	return err
}

// RevokeToken revokes a token.
func RevokeToken(ctx context.Context, a *cli.App, args []string) error {
	if strings.HasPrefix(args[0], "cflx_") {
		return clierr.WithHint(errors.New("this is the token itself: pass its ID instead"), "'coflux tokens list' shows the IDs; that token was just visible to every user of this machine")
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	if err := c.RevokeToken(ctx, args[0]); err != nil {
		return err
	}
	return a.Report(map[string]string{"id": args[0]}, "Token '%s' has been revoked.\n", cli.Printable(args[0]))
}
