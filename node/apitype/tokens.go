package apitype

// Token is an entry of the list of tokens. Times are seconds.
type Token struct {
	ID         string   `json:"id"`
	ExternalID string   `json:"externalId"` // the same; Coflux 0.11 has two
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
	Name       string   `json:"name,omitempty" check:"text"`           // whom or what it is for
	Role       string   `json:"role,omitempty"`                        // read, submit, worker, operate or admin; submit if it is left out
	Workspaces []string `json:"workspaces,omitempty" check:"deferred"` // patterns of their names; if they are left out, those of the caller
	ExpiresAt  int64    `json:"expiresAt,omitempty"`                   // seconds since 1970; 0 means never
}

// CreateTokenResponse is the reply of POST /api/create_token.
type CreateTokenResponse struct {
	Token      string `json:"token"` // its text, which is shown only here
	TokenID    string `json:"tokenId"`
	ExternalID string `json:"externalId"` // the same
}

// RevokeTokenRequest is the body of POST /api/revoke_token.
type RevokeTokenRequest struct {
	ExternalID string `json:"externalId" check:"text"` // the id of the token
}

// LoginRequest is the body of POST /api/login.
type LoginRequest struct {
	Token string `json:"token" check:"text,200"`
}

// LoginResponse is the reply of POST /api/login.
type LoginResponse struct {
	Who  string `json:"who"`  // the holder of the token, for people
	Role string `json:"role"` // that of the token
}
