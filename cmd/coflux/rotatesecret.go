package main

import (
	"context"
	"fmt"
	"maps"

	"github.com/coflux-mesh/coflux/node/api/client"
)

const rotateSecretHelp = `Gives the mesh a new secret while it works, so that a machine that was removed, or somebody who has copied its disk, does not get in with the
old one. First switch the machine off and remove it with 'coflux nodes remove'. All other nodes have to be up.

Join tokens and the first admin token end with the old secret. Other tokens stay valid. A machine with the old secret could still pretend to be a
node and be sent such a token, so make new tokens and revoke the old ones. Also change the secrets of workspaces, which the machine knew.`

// rotateSecret replaces the secret of the mesh.
func rotateSecret(ctx context.Context, a *app, c *client.Client, _ []string) error {
	admin, err := c.RotateSecret(ctx)
	if err != nil {
		return fmt.Errorf("the mesh has no new secret yet: %w", err)
	}
	renewed, err := a.renewLogins(ctx, c, admin)
	if err != nil { // the new token is printed below, since it is stored nowhere else
		a.say("warning: your login still has the old token: %v", err)
	}
	if a.json() {
		return a.printJSONValue(map[string]any{"adminToken": admin, "loginRenewed": renewed})
	}
	a.say("The mesh has a new secret, and the old one opens nothing any more.")
	switch {
	case renewed:
		a.say("You had logged in with the first admin token, which has ended. Your login has the new one.")
	case admin != "":
		a.say("The first admin token has ended. This one replaces it, and is shown once:")
		fmt.Fprintln(a.stdout, admin)
	}
	return nil
}

// renewLogins replaces the first admin token with the new one in the saved logins that used it.
func (a *app) renewLogins(ctx context.Context, c *client.Client, admin string) (bool, error) {
	if _, err := c.Discover(ctx); admin == "" || !client.IsCode(err, client.CodeUnauthorized) {
		return false, nil
	}
	saved, err := a.readContexts()
	if err != nil {
		return false, err
	}
	renewed := false
	for name, login := range maps.Clone(saved.Contexts) {
		if login.Token == c.Token {
			login.Token, renewed = admin, true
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
