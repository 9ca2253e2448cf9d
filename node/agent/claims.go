package agent

import "github.com/coflux-mesh/coflux/node/storage/blob"

// endedClaim is the claim of an execution that has ended, and whose requests may still be pending.
type endedClaim struct {
	claim       *blob.Claim
	lastRequest uint64
}

// endClaimLocked releases a claim once the leader has responded to all requests made so far. The
// caller must hold mu.
func (a *Agent) endClaimLocked(c *blob.Claim) {
	if !c.IsEmpty() {
		a.endedClaims = append(a.endedClaims, endedClaim{c, a.lastRequestID})
		a.releaseClaimsLocked()
	}
}

// releaseClaimsLocked releases the ended claims that no pending request needs. The caller must hold
// mu.
func (a *Agent) releaseClaimsLocked() {
	for a.answered < a.lastRequestID && a.requests[a.answered+1] == nil {
		a.answered++
	}
	for len(a.endedClaims) > 0 && a.endedClaims[0].lastRequest <= a.answered {
		a.endedClaims[0].claim.Release()
		a.endedClaims[0] = endedClaim{}
		a.endedClaims = a.endedClaims[1:]
	}
}
