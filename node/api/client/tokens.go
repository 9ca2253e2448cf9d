package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// NewToken describes a token to create. The node chooses defaults for omitted fields.
type NewToken struct {
	Name       string   `json:"name,omitempty"`
	Role       string   `json:"role,omitempty"`
	Workspaces []string `json:"workspaces,omitempty"`
	ExpiresAt  int64    `json:"expiresAt,omitempty"`
}

// Tokens lists the valid tokens by id.
func (c *Client) Tokens(ctx context.Context) (Document[map[string]Token], error) {
	return read[map[string]Token](ctx, c, topic("tokens"), nil)
}

// CreateToken creates a token and returns it with its id. It does not retry, because a token cannot
// be recovered if the reply is lost.
func (c *Client) CreateToken(ctx context.Context, t NewToken) (token, id string, err error) {
	var out apitype.CreateTokenResponse
	err = c.post(ctx, call{path: "/api/create_token", body: apitype.CreateTokenRequest(t)}, &out)
	return out.Token, out.TokenID, err
}

// RevokeToken revokes a token.
func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return c.post(ctx, call{path: "/api/revoke_token", body: apitype.RevokeTokenRequest{ExternalID: id}, idempotent: true}, nil)
}
