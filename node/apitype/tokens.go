package apitype

// Token is an entry in the list of tokens. Times are in seconds.
type Token struct {
	ID         string   `json:"id"`
	ExternalID string   `json:"externalId"` // same as id; Coflux 0.11 has two ids
	Name       *string  `json:"name"`
	Role       string   `json:"role"`
	Project    *string  `json:"project"` // null for all
	Workspaces []string `json:"workspaces"`
	CreatedAt  int64    `json:"createdAt"`
	ExpiresAt  *int64   `json:"expiresAt"`
	CreatedBy  *Actor   `json:"createdBy"`
}

// CreateTokenRequest is the body of POST /api/create_token.
type CreateTokenRequest struct {
	Name       string   `json:"name,omitempty" check:"text"`                         // who or what the token is for
	Role       string   `json:"role,omitempty"`                                      // read, submit, worker, operate or admin; default submit
	Workspaces []string `json:"workspaces,omitempty" check:"deferred" filter:"true"` // workspace name patterns; defaults to the caller's workspaces
	ExpiresAt  int64    `json:"expiresAt,omitempty"`                                 // seconds since 1970; 0 means never
}

// CreateTokenResponse is the response of POST /api/create_token.
type CreateTokenResponse struct {
	Token      string `json:"token"` // the token itself, which is shown only here
	TokenID    string `json:"tokenId"`
	ExternalID string `json:"externalId"` // same as tokenId
}

// RevokeTokenRequest is the body of POST /api/revoke_token.
type RevokeTokenRequest struct {
	ExternalID string `json:"externalId" check:"text"` // the id of the token
}

// LoginRequest is the body of POST /api/login.
type LoginRequest struct {
	Token string `json:"token" check:"text,200"`
}

// LoginResponse is the response of POST /api/login.
type LoginResponse struct {
	Who  string `json:"who"`  // display name of the token's holder
	Role string `json:"role"` // role of the token
}
