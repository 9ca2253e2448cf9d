package modules

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestFirstMovedParameter(t *testing.T) {
	for to, want := range map[state.Signature]int{
		"(ref,cents=,note=)":      -1,
		"(order,amount=)":         -1,
		"(ref)":                   -1,
		state.OpaqueSignature:     -1,
		"(ref,discount=,cents=)":  1,
		"(ref,discount=,amount=)": 1,
		"(cents,ref)":             0,
	} {
		if got := firstMovedParameter("(ref,cents=)", to); got != want {
			t.Errorf("%s: the position is %d, want %d", to, got, want)
		}
	}
}
