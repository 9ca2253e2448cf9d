package main

import (
	"context"
	"fmt"
	"maps"

	"github.com/coflux-mesh/coflux/node/api/client"
)

const rotateSecretHelp = `Replaces the mesh secret while the mesh is running, so that a removed machine, or anyone who has
copied its disk, can no longer authenticate with the old secret. First shut down and remove the machine
with 'coflux nodes remove'. All other nodes must be up.

Join tokens and the initial admin token are invalidated along with the old secret. Other tokens
remain valid. A machine with the old secret could still impersonate a node and be sent such a token,
so create new tokens and revoke the old ones. Also change the workspace secrets, which the machine
had access to.`

// rotateSecret replaces the mesh secret.
func rotateSecret(ctx context.Context, a *app, c *client.Client, _ []string) error {
	adminToken, err := c.RotateSecret(ctx)
	if err != nil {
		return fmt.Errorf("the mesh secret has not been rotated yet: %w", err)
	}
	renewed, err := a.renewLogins(ctx, c, adminToken)
	if err != nil { // the new token is printed below, since it is stored nowhere else
		a.logf("warning: your login still has the old token: %v", err)
	}
	if a.json() {
		return a.printJSONValue(map[string]any{"adminToken": adminToken, "loginRenewed": renewed})
	}
	a.logf("The mesh has a new secret, and the old one is no longer valid.")
	switch {
	case renewed:
		a.logf("You were logged in with the initial admin token, which is no longer valid. Your login now uses the new one.")
	case adminToken != "":
		a.logf("The initial admin token is no longer valid. This token replaces it, and is shown only once:")
		fmt.Fprintln(a.stdout, adminToken)
	}
	return nil
}

// renewLogins replaces the initial admin token with the new one in the saved logins that used it.
func (a *app) renewLogins(ctx context.Context, c *client.Client, adminToken string) (bool, error) {
	if _, err := c.Discover(ctx); adminToken == "" || !client.IsCode(err, client.CodeUnauthorized) {
		return false, nil
	}
	saved, err := a.readContexts()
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
	if err := a.writeContexts(saved); err != nil {
		return false, err
	}
	return true, nil
}
