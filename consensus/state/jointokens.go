package state

// JoinToken lets machines join the mesh. Only its hash is stored.
type JoinToken struct {
	rowCommon
	// Hash is the hex-encoded SHA-256 of the token.
	Hash string `codec:"h"`
	// MaxUses is how many machines may join with it.
	MaxUses int `codec:"u"`
	// Machines lists the machines that have joined with it, as hashes of per-machine secrets, so
	// that a machine that retries counts once.
	Machines []string `codec:"m,omitempty"`
	// ExpiresAt is a log time.
	ExpiresAt int64 `codec:"e"`
}

func (*JoinToken) table() Table  { return TableJoinTokens }
func (t *JoinToken) key() string { return t.Hash }

// JoinToken returns the join token with the given hash, or nil if there is none.
func (v *View) JoinToken(hash string) *JoinToken {
	return getRow[*JoinToken](v, TableJoinTokens, "id", hash)
}

// JoinTokens returns all join tokens.
func (v *View) JoinTokens() (all []*JoinToken) {
	for t := range walk[*JoinToken](v, TableJoinTokens, "id", "", "") {
		all = append(all, t)
	}
	return all
}
