package machines

import (
	"context"
	"fmt"
	"maps"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const RotateSecretHelp = `Replaces the mesh secret while the mesh is running, so that a removed machine, or anyone who has
copied its disk, can no longer authenticate with the old secret. First shut down and remove the machine
with 'coflux nodes remove'. All other nodes must be up.

Join tokens and the initial admin token are invalidated along with the old secret. Other tokens
remain valid. A machine with the old secret could still impersonate a node and be sent such a token,
so create new tokens and revoke the old ones. Also change the workspace secrets, which the machine
had access to.`

// RotateSecret replaces the mesh secret.
func RotateSecret(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	adminToken, err := c.RotateSecret(ctx)
	if err != nil {
		return fmt.Errorf("the mesh secret has not been rotated yet: %w", err)
	}
	renewed, err := renewLogins(ctx, a, c, adminToken)
	if err != nil { // the new token is printed below, since it is stored nowhere else
		a.Logf("warning: your login still has the old token: %v", err)
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]any{"adminToken": adminToken, "loginRenewed": renewed})
	}
	a.Logf("The mesh has a new secret, and the old one is no longer valid.")
	switch {
	case renewed:
		a.Logf("You were logged in with the initial admin token, which is no longer valid. Your login now uses the new one.")
	case adminToken != "":
		a.Logf("The initial admin token is no longer valid. This token replaces it, and is shown only once:")
		fmt.Fprintln(a.Stdout, adminToken)
	}
	return nil
}

// renewLogins replaces the initial admin token with the new one in the saved logins that used it.
func renewLogins(ctx context.Context, a *cli.App, c *client.Client, adminToken string) (bool, error) {
	if _, err := c.Discover(ctx); adminToken == "" || !client.IsCode(err, client.CodeUnauthorized) {
		return false, nil
	}
	saved, err := a.ReadContexts()
	if err != nil {
		return false, err
	}
	renewed := false
	for name, login := range maps.Clone(saved.Contexts) {
		if login.Token == c.Token {
			login.Token, renewed = adminToken, true
			saved.Contexts[name] = login
		}
	}
	if !renewed {
		return false, nil
	}
	if err := a.WriteContexts(saved); err != nil {
		return false, err
	}
	return true, nil
}
