package access

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/decode"
)

const IssuersHelp = `Grants access to users and programs that authenticate with an OpenID provider, such as Keycloak,
Entra ID, Google or GitLab. URL is the provider's issuer URL, the 'iss' claim of its tokens.

  coflux issuers add https://login.example.com/realms/team --client-id coflux \
      --grant 'admin if groups=ops' --grant 'submit in staging,team/* if groups=dev' --grant read

With --client-id, users log in through the web UI. First register the client with the provider,
using the redirect URL https://NODE:7777/login/done for each node that users connect to. With
--audience, programs send the provider's tokens instead of mesh tokens, for example in COFLUX_TOKEN.

A grant is 'ROLE [in WORKSPACES] [if CLAIM=VALUE]', and the first matching grant applies. Users who
match no grant have no access. 'coflux help tokens create' explains the roles. 'in {CLAIM}' takes
the workspaces from a claim. A login is refused if a grant depends on a claim that the provider has
withheld, as Entra ID does with more than 200 groups. The scope "groups" is requested only if a grant
uses a claim with "group" in its name.

At a provider such as gitlab.com, anyone can get a token for any audience. So with --audience, a
grant without a condition needs a confirmation, or --yes.

A claim can be nested, as in realm_access.roles. Keycloak sends its realm roles only to programs:
for the web UI, open its "roles" client scope, then the "realm roles" mapper, and enable "Add to ID
token". Entra ID does not report whether it has verified an email address, so match on roles or
groups, or add the optional claim xms_edov. An address that is reported as unverified is not
accepted as email.

'coflux tokens list' shows logins, and 'coflux tokens revoke' revokes one. Nodes refresh the
provider's public keys hourly, and keep them while it is unreachable. If no node can reach it at
all, pass --keys. Programs can then use its tokens, but users cannot log in to the web UI.`

// IssuersAddOptions implements 'coflux issuers add'.
type IssuersAddOptions struct {
	audiences, grants            []string
	clientID, secretFile, keyset string
	yes                          bool
}

func (o *IssuersAddOptions) AddFlags(f *pflag.FlagSet) {
	f.StringArrayVar(&o.grants, "grant", nil, "grant a role, as `'ROLE [in WORKSPACES] [if CLAIM=VALUE]'` (repeatable)")
	f.StringVar(&o.clientID, "client-id", "", "let users log in to the web UI, using the client `ID` registered with the provider")
	f.StringVar(&o.secretFile, "client-secret-file", "", "read the client secret issued by the provider, if any, from `FILE`")
	f.StringArrayVar(&o.audiences, "audience", nil, "accept tokens that the provider has issued for this `AUDIENCE` (repeatable); {host} is replaced by the host and port that the client calls")
	f.StringVar(&o.keyset, "keys", "", "use the keys in `FILE` (JWKS) instead of fetching them from the provider, for nodes that cannot reach it")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not prompt before a grant without a condition applies to an --audience")
}

func (o *IssuersAddOptions) Run(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	req := client.NewIssuer{URL: args[0], Audiences: o.audiences, ClientID: o.clientID}
	for _, text := range o.grants {
		g, err := parseGrant(text)
		if err != nil {
			return err
		}
		req.Grants = append(req.Grants, g)
	}
	if len(req.Grants) == 0 {
		err := errors.New("specify what the provider's users may do")
		return clierr.WithHint(err, "for example --grant 'admin if email=you@example.com'")
	}
	if o.secretFile != "" {
		text, err := decode.File(o.secretFile)
		if err != nil {
			return fmt.Errorf("--client-secret-file: %w", err)
		}
		req.ClientSecret = strings.TrimSpace(text)
	}
	if o.keyset != "" {
		text, err := decode.File(o.keyset)
		if err != nil {
			return fmt.Errorf("--keys: %w", err)
		}
		if !json.Valid([]byte(text)) {
			return fmt.Errorf("--keys: %s is not valid JSON: save the document at the provider's jwks_uri", o.keyset)
		}
		req.Keys = json.RawMessage(text)
	}
	if err := o.confirmGrants(a, req); err != nil {
		return err
	}
	if err := c.AddIssuer(ctx, req); err != nil {
		return err
	}
	return printIssuerChange(a, "Users of %s now have access.\n", args[0])
}

// confirmGrants asks before a grant without a condition applies to programs. An audience restricts
// nothing at a provider such as GitLab, where every job chooses that of its token.
func (o *IssuersAddOptions) confirmGrants(a *cli.App, req client.NewIssuer) error {
	i := slices.IndexFunc(req.Grants, func(g client.Grant) bool { return g.Claim == "" })
	if o.yes || len(req.Audiences) == 0 || i < 0 {
		return nil
	}
	const action = "grant '%s' to everyone who can get a token from %s (the grant has no 'if CLAIM=VALUE')"
	return a.ConfirmAction(cli.Printable(fmt.Sprintf(action, formatGrant(req.Grants[i]), req.URL)))
}

func printIssuerChange(a *cli.App, format, url string) error {
	return a.Report(map[string]string{"url": url}, format, cli.Printable(url))
}

// parseGrant parses 'ROLE [in WORKSPACES] [if CLAIM=VALUE]'.
func parseGrant(text string) (g client.Grant, err error) {
	access, condition, conditional := strings.Cut(text, " if ")
	role, workspaces, restricted := strings.Cut(access, " in ")
	g.Role = strings.TrimSpace(role)
	if restricted {
		for w := range strings.SplitSeq(workspaces, ",") {
			g.Workspaces = append(g.Workspaces, strings.TrimSpace(w))
		}
	}
	claim, value, hasValue := strings.Cut(condition, "=")
	g.Claim, g.Value = strings.TrimSpace(claim), strings.TrimSpace(value)
	if g.Role == "" || strings.Contains(g.Role, " ") || conditional && (!hasValue || g.Claim == "") {
		return g, clierr.WithHint(fmt.Errorf("invalid --grant %q", text), "use 'ROLE', 'ROLE if CLAIM=VALUE' or 'ROLE in WORKSPACES if CLAIM=VALUE', for example 'submit in team/* if groups=dev'")
	}
	return g, nil
}

func formatGrant(g client.Grant) string {
	text := g.Role
	if len(g.Workspaces) > 0 && g.Workspaces[0] != "*" {
		text += " in " + strings.Join(g.Workspaces, ",")
	}
	if g.Claim != "" {
		text += " if " + g.Claim + "=" + g.Value
	}
	return text
}

// ListIssuers lists the issuers.
func ListIssuers(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	doc, err := c.Issuers(ctx)
	if err != nil {
		return err
	}
	rows := [][]string{{"URL", "Client", "Audiences", "Grants"}}
	for _, i := range doc.Value {
		clientID, grants := "-", []string{}
		if i.ClientID != nil {
			clientID = *i.ClientID
		}
		for _, g := range i.Grants {
			grants = append(grants, formatGrant(g))
		}
		rows = append(rows, []string{i.URL, clientID, strings.Join(i.Audiences, ", "), strings.Join(grants, "; ")})
	}
	return a.PrintList(doc.Raw, rows, "No issuers found. 'coflux help issuers add' has examples.")
}

// RemoveIssuer removes an issuer.
func RemoveIssuer(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	if err := c.RemoveIssuer(ctx, args[0]); err != nil {
		return err
	}
	return printIssuerChange(a, "Users of %s no longer have access. Tokens that they created remain valid: 'coflux tokens list' shows them.\n", args[0])
}
