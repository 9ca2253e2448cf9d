package deploy

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

func TestComparePackages(t *testing.T) {
	t.Parallel()
	spec := func(targets ...[]string) json.RawMessage {
		s := environment.Spec{Names: []string{"uv-0.9.0-py3-none-any.whl"}}
		for _, wheels := range targets {
			var target environment.Target
			for _, wheel := range wheels {
				target.Wheels = append(target.Wheels, len(s.Names))
				s.Names = append(s.Names, wheel+"-py3-none-any.whl")
			}
			s.Targets = append(s.Targets, target)
		}
		data, _ := json.Marshal(s)
		return data
	}
	before := spec([]string{"numpy-2.2", "six-1.16", "idna-3.1"})
	after := spec([]string{"numpy-2.2", "Typing_Extensions-4.0", "idna-3.1"}, []string{"numpy-2.4", "idna-3.1"})
	want := []PackageChange{{"numpy", "2.2", "2.2, 2.4"}, {"six", "1.16", ""}, {"typing-extensions", "", "4.0"}}
	if got := comparePackages(before, after); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := comparePackages(nil, nil); len(got) > 0 {
		t.Errorf("without packages: %v", got)
	}
}
