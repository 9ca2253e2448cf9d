package state

import "iter"

// Token grants a user or a program access to the client API. Only its hash is stored.
type Token struct {
	rowCommon
	ID   string `codec:"id"`
	Name string `codec:"n,omitempty"`
	// Hash is the hex-encoded SHA-256 of the token.
	Hash string `codec:"h"`
	// Role is one of the scheduler's roles (scheduler/core/access.go).
	Role string `codec:"r"`
	// Project is the project that the token is valid for, or "" for all.
	Project string `codec:"p,omitempty"`
	// Workspaces are patterns for the names of the workspaces that it is valid for.
	Workspaces []string `codec:"w"`
	CreatedAt  int64    `codec:"c"`
	// CreatedBy is the ID of the token with which it was created, or a user
	// (core.Principal.Creator); "" = none.
	CreatedBy string `codec:"b,omitempty"`
	// ExpiresAt and RevokedAt are log times, 0 for never.
	ExpiresAt int64 `codec:"e,omitempty"`
	RevokedAt int64 `codec:"x,omitempty"`
	// Issuer is the ID of a login's identity provider, and User the user's name there. Both are ""
	// for a manually created token.
	Issuer string `codec:"i,omitempty"`
	User   string `codec:"u,omitempty"`
	// UnusedSince is when it was found to be invalid, with no row that refers to it, or 0.
	UnusedSince int64 `codec:"un,omitempty"`
}

func (*Token) table() Table  { return TableTokens }
func (t *Token) key() string { return t.ID }

// Valid reports whether the token grants access at the given time.
func (t *Token) Valid(now int64) bool {
	return t.RevokedAt == 0 && (t.ExpiresAt == 0 || now < t.ExpiresAt)
}

// Token returns the token with the given ID, or nil if there is none.
func (v *View) Token(id string) *Token { return getRow[*Token](v, TableTokens, "id", id) }

// TokenByHash returns the token with the given hash, or nil if there is none.
func (v *View) TokenByHash(hash string) *Token { return getRow[*Token](v, TableTokens, "hash", hash) }

// Tokens walks all tokens by ID, including those that are no longer valid.
func (v *View) Tokens() iter.Seq[*Token] { return walk[*Token](v, TableTokens, "id", "", "") }
