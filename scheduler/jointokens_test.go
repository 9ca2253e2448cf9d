package scheduler

import "testing"

// A join token counts machines, not requests, because the response to a request may be lost.
func TestJoinTokenCountsMachines(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	use := func(machine string) *UseJoinToken { return &UseJoinToken{Hash: "ab", Machine: machine} }
	r.refused(CodeNotFound, use("m1"))
	r.ok(&CreateJoinToken{Hash: "ab", Uses: 2, For: 60_000})
	r.ok(use("m1"))
	r.ok(&CreateJoinToken{Hash: "ab", Uses: 2, For: 60_000}) // a repeat does not reset the token
	r.ok(use("m1"))
	r.ok(use("m2"))
	r.refused(CodeExpired, use("m3"))
	r.ok(use("m2"))
	r.now += 60_001
	r.refused(CodeExpired, use("m1"))
	r.ok(&CreateJoinToken{Hash: "cd", Uses: 1, For: 60_000})
	r.refused(CodeNotFound, use("m1")) // expired tokens are deleted
	for _, bad := range []*CreateJoinToken{{Hash: "e", For: 60_000}, {Hash: "e", Uses: 1}, {Hash: "e", Uses: 1, For: 1 << 50}, {Hash: "e", Uses: 5000, For: 60_000}} {
		r.refused(CodeBadRequest, bad)
	}
}
