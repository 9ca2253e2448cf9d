package apitype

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
