package auth_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
)

// A join token counts machines, not requests, because the response to a request may be lost.
func TestJoinTokenCountsMachines(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	use := func(machine string) *auth.UseJoinToken { return &auth.UseJoinToken{Hash: "ab", Machine: machine} }
	r.Refused(core.CodeNotFound, use("m1"))
	r.OK(&auth.CreateJoinToken{Hash: "ab", Uses: 2, For: 60_000})
	r.OK(use("m1"))
	r.OK(&auth.CreateJoinToken{Hash: "ab", Uses: 2, For: 60_000}) // a repeat does not reset the token
	r.OK(use("m1"))
	r.OK(use("m2"))
	r.Refused(core.CodeExpired, use("m3"))
	r.OK(use("m2"))
	r.Now += 60_001
	r.Refused(core.CodeExpired, use("m1"))
	r.OK(&auth.CreateJoinToken{Hash: "cd", Uses: 1, For: 60_000})
	r.Refused(core.CodeNotFound, use("m1")) // expired tokens are deleted
	for _, bad := range []*auth.CreateJoinToken{{Hash: "e", For: 60_000}, {Hash: "e", Uses: 1}, {Hash: "e", Uses: 1, For: 1 << 50}, {Hash: "e", Uses: 5000, For: 60_000}} {
		r.Refused(core.CodeBadRequest, bad)
	}
}
