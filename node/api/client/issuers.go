package client

import (
	"context"
	"encoding/json"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// NewIssuer describes an issuer. Without Keys, the node asks the provider for them.
type NewIssuer struct {
	URL          string          `json:"url"`
	Audiences    []string        `json:"audiences,omitempty"`
	ClientID     string          `json:"clientId,omitempty"`
	ClientSecret string          `json:"clientSecret,omitempty"`
	Grants       []Grant         `json:"grants"`
	Keys         json.RawMessage `json:"keys,omitempty"`
}

// Issuers lists them.
func (c *Client) Issuers(ctx context.Context) (Document[[]Issuer], error) {
	return read[[]Issuer](ctx, c, topic("issuers"), nil)
}

// AddIssuer returns the users of a provider access.
func (c *Client) AddIssuer(ctx context.Context, i NewIssuer) error {
	return c.post(ctx, call{path: "/api/add_issuer", body: apitype.AddIssuerRequest(i)}, nil)
}

// RemoveIssuer ends it.
func (c *Client) RemoveIssuer(ctx context.Context, url string) error {
	return c.post(ctx, call{path: "/api/remove_issuer", body: apitype.RemoveIssuerRequest{URL: url}}, nil)
}
