package modules

import (
	"fmt"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// A secondary workspace declares all targets of its current code, however many deployments it has.
func TestIdleCurrentCodeStaysDeclared(t *testing.T) {
	t.Parallel()
	l := &loader{old: map[string]*oldCode{}}
	needs := Needs{Current: map[string]apitype.DeploymentCode{}, Old: map[string]state.CodeDemand{}}
	for i := range maxComplete + 2 {
		code := fmt.Sprint("code", i)
		needs.Current[code] = apitype.DeploymentCode{}
		l.old[code] = &oldCode{targets: []state.DeclaredTarget{{Name: "a", Code: code}, {Name: "b", Code: code}}}
	}
	l.needs = needs.onDemand()
	targets := l.oldTargetsLocked()
	if len(targets) != 2*len(l.old) ||
		slices.ContainsFunc(targets, func(t state.DeclaredTarget) bool { return t.Partial }) {
		t.Errorf("the declaration is incomplete: %+v", targets)
	}
}
