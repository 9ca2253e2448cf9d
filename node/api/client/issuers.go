package client

import (
	"context"
	"encoding/json"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// NewIssuer describes an issuer to add. If Keys is empty, the node fetches them from the provider.
type NewIssuer struct {
	URL          string          `json:"url"`
	Audiences    []string        `json:"audiences,omitempty"`
	ClientID     string          `json:"clientId,omitempty"`
	ClientSecret string          `json:"clientSecret,omitempty"`
	Grants       []Grant         `json:"grants"`
	Keys         json.RawMessage `json:"keys,omitempty"`
}

// Issuers lists the OpenID providers whose tokens are accepted.
func (c *Client) Issuers(ctx context.Context) (Document[[]Issuer], error) {
	return read[[]Issuer](ctx, c, topic("issuers"), nil)
}

// AddIssuer grants access to the users of a provider.
func (c *Client) AddIssuer(ctx context.Context, i NewIssuer) error {
	return c.post(ctx, call{path: "/api/add_issuer", body: apitype.AddIssuerRequest(i)}, nil)
}

// RemoveIssuer revokes the access of a provider's users.
func (c *Client) RemoveIssuer(ctx context.Context, url string) error {
	return c.post(ctx, call{path: "/api/remove_issuer", body: apitype.RemoveIssuerRequest{URL: url}}, nil)
}
