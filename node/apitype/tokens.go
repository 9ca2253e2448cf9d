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
