package apitype

import "encoding/json"

// Issuer is an OpenID provider whose users have access. Times are in seconds.
type Issuer struct {
	URL       string   `json:"url"`
	Audiences []string `json:"audiences"`
	ClientID  *string  `json:"clientId"` // for logins to the web UI; null if they are not enabled
	Project   *string  `json:"project"`  // null for all
	Grants    []Grant  `json:"grants"`   // the first match applies
	// FixedKeys indicates that a user provided the keys, so they are not fetched from the provider.
	FixedKeys bool  `json:"fixedKeys"`
	CreatedAt int64 `json:"createdAt"` // seconds
}

// Grant assigns a role to the users whose claim has a given value, or to all users.
type Grant struct {
	Role       string   `json:"role"`
	Workspaces []string `json:"workspaces,omitempty"` // patterns, or {CLAIM} for the workspaces listed in a claim; all if omitted
	Claim      string   `json:"claim,omitempty"`      // for example groups; everyone if omitted
	Value      string   `json:"value,omitempty"`
}

// AddIssuerRequest is the body of POST /api/add_issuer.
type AddIssuerRequest struct {
	URL          string          `json:"url" check:"text,200"`                // the provider's issuer URL: the iss claim of its tokens
	Audiences    []string        `json:"audiences,omitempty"`                 // accepted audiences of the tokens that clients send
	ClientID     string          `json:"clientId,omitempty" check:"text,200"` // lets users log in to the web UI
	ClientSecret string          `json:"clientSecret,omitempty"`              // if the provider issued one
	Grants       []Grant         `json:"grants"`                              // the first match applies
	Keys         json.RawMessage `json:"keys,omitempty"`                      // a JWKS; if set, keys are not fetched from the provider
}

// RemoveIssuerRequest is the body of POST /api/remove_issuer.
type RemoveIssuerRequest struct {
	URL string `json:"url" check:"text,200"`
}

// Provider describes a provider with which users can log in to the web UI.
type Provider struct {
	ID   string `json:"id"`   // for /login/start?issuer=
	Name string `json:"name"` // the provider's host name
}

// StartLoginQuery is the query of GET /login/start.
type StartLoginQuery struct {
	Issuer string `json:"issuer"` // an id from /api/logins
}

// FinishLoginQuery is the query of GET /login/done.
type FinishLoginQuery struct {
	Code  string `json:"code,omitempty"`
	State string `json:"state,omitempty"`
}
