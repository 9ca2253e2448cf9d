package apitype

import "encoding/json"

// Issuer is an OpenID provider whose users have access. Times are seconds.
type Issuer struct {
	URL       string   `json:"url"`
	Audiences []string `json:"audiences"`
	ClientID  *string  `json:"clientId"` // for logins on the page; null if there are none
	Project   *string  `json:"project"`  // null for all
	Grants    []Grant  `json:"grants"`   // the first that fits counts
	// FixedKeys says that the keys were given by a person, so the provider is not asked for them.
	FixedKeys bool  `json:"fixedKeys"`
	CreatedAt int64 `json:"createdAt"` // seconds
}

// Grant gives a role to the users with a claim that has a value, or to all.
type Grant struct {
	Role       string   `json:"role"`
	Workspaces []string `json:"workspaces,omitempty"` // patterns, or {CLAIM} for those that a claim lists; all if left out
	Claim      string   `json:"claim,omitempty"`      // for example groups; everybody if left out
	Value      string   `json:"value,omitempty"`
}

// AddIssuerRequest is the body of POST /api/add_issuer.
type AddIssuerRequest struct {
	URL          string          `json:"url" check:"text,200"`                // how the provider names itself: the claim iss of its tokens
	Audiences    []string        `json:"audiences,omitempty"`                 // for which tokens may be made that clients send
	ClientID     string          `json:"clientId,omitempty" check:"text,200"` // lets people log in on the page
	ClientSecret string          `json:"clientSecret,omitempty"`              // if the provider has given one
	Grants       []Grant         `json:"grants"`                              // the first that fits counts
	Keys         json.RawMessage `json:"keys,omitempty"`                      // a JWKS; the provider is not asked then
}

// RemoveIssuerRequest is the body of POST /api/remove_issuer.
type RemoveIssuerRequest struct {
	URL string `json:"url" check:"text,200"`
}

// StartLoginQuery is the query of GET /login/start.
type StartLoginQuery struct {
	Issuer string `json:"issuer"` // id of /api/logins
}

// FinishLoginQuery is the query of GET /login/done.
type FinishLoginQuery struct {
	Code  string `json:"code,omitempty"`
	State string `json:"state,omitempty"`
}
