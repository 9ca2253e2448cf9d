package state

import "iter"

// Issuer is an OpenID provider whose tokens grant access. The leader accepts a principal from the
// provider's token as long as this row exists. The public keys are stored in the row so that only
// one node has to reach the provider, and none has to after a restart.
type Issuer struct {
	rowCommon
	ID string `codec:"id"`
	// URL identifies the issuer in its tokens.
	URL string `codec:"u"`
	// Audiences are the accepted token audiences. In each, {host} is a placeholder for the host
	// that the client connects to.
	Audiences []string `codec:"a,omitempty"`
	// ClientID is the mesh's client ID at the provider, for logins to the web UI; "" = such logins
	// are disabled.
	ClientID string `codec:"c,omitempty"`
	// ClientSecret is encrypted. It is empty if the provider requires none.
	ClientSecret []byte `codec:"s,omitempty"`
	// Project is the project that its users are confined to, or "" for none.
	Project string `codec:"p,omitempty"`
	// Grants define what its users may do. The first match applies.
	Grants []Grant `codec:"g"`
	// Keys are its public keys, as JSON (JWKS).
	Keys []byte `codec:"k,omitempty"`
	// StaticKeys means that the keys were supplied manually and are not fetched from the provider.
	StaticKeys bool  `codec:"f,omitempty"`
	CreatedAt  int64 `codec:"t"`
}

// Grant assigns a role to the users whose token has the given claim and value, or to all users if
// Claim is "".
type Grant struct {
	Role string `codec:"r"`
	// Workspaces are patterns, or {CLAIM} for the workspaces listed in a claim.
	Workspaces []string `codec:"w"`
	Claim      string   `codec:"c,omitempty"`
	Value      string   `codec:"v,omitempty"`
}

func (*Issuer) table() Table  { return TableIssuers }
func (i *Issuer) key() string { return i.ID }

// Issuer returns the issuer with the given ID, or nil if there is none.
func (v *View) Issuer(id string) *Issuer { return getRow[*Issuer](v, TableIssuers, "id", id) }

// IssuerByURL returns the issuer with the given URL, or nil if there is none. It scans all issuers,
// since there are few.
func (v *View) IssuerByURL(url string) *Issuer {
	for i := range v.Issuers() {
		if i.URL == url {
			return i
		}
	}
	return nil
}

// Issuers walks all issuers.
func (v *View) Issuers() iter.Seq[*Issuer] { return walk[*Issuer](v, TableIssuers, "id", "", "") }
