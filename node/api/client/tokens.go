package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// NewToken says what a token is to be like. What is left out is as the node chooses.
type NewToken struct {
	Name       string   `json:"name,omitempty"`
	Role       string   `json:"role,omitempty"`
	Workspaces []string `json:"workspaces,omitempty"`
	ExpiresAt  int64    `json:"expiresAt,omitempty"`
}

// Tokens lists the tokens that give access, by id.
func (c *Client) Tokens(ctx context.Context) (Document[map[string]Token], error) {
	return read[map[string]Token](ctx, c, topic("tokens"), nil)
}

// CreateToken returns the text of a new token and its id. It is sent once: the text of one whose
// reply is lost cannot be had again.
func (c *Client) CreateToken(ctx context.Context, t NewToken) (text, id string, err error) {
	var out apitype.CreateTokenResponse
	err = c.post(ctx, call{path: "/api/create_token", body: apitype.CreateTokenRequest(t)}, &out)
	return out.Token, out.TokenID, err
}

// RevokeToken ends the access that a token gives.
func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return c.post(ctx, call{path: "/api/revoke_token", body: apitype.RevokeTokenRequest{ExternalID: id}, idempotent: true}, nil)
}
