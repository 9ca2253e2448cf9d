package modules

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec"
)

func TestKeyChanges(t *testing.T) {
	pay := func(module, parameter, once string) []pyexec.Target {
		return []pyexec.Target{{Module: module, Name: "pay", Once: once, Parameters: []pyexec.Parameter{{Name: parameter}, {Name: "user"}}}}
	}
	keyed := pay("shop", "id", "pay:{id}")
	for name, c := range map[string]struct {
		before, now []pyexec.Target
		want        string
	}{
		"unchanged":           {keyed, keyed, ""},
		"changed":             {keyed, pay("shop", "id", "charge:{id}"), `from "pay:{id}" to "charge:{id}"`},
		"other parameter":     {keyed, pay("shop", "id", "pay:{user}"), "has changed"},
		"renamed parameter":   {keyed, pay("shop", "order", "pay:{order}"), ""},
		"added":               {pay("shop", "id", ""), keyed, "now has"},
		"removed":             {keyed, pay("shop", "id", ""), "no longer has"},
		"new or not imported": {nil, keyed, ""},
		"deleted":             {keyed, nil, ""},
		"moved":               {keyed, pay("billing", "id", "pay:{id}"), ""},
		"moved and changed":   {keyed, pay("billing", "id", "{id}"), "billing/pay has changed"},
		"namesake":            {keyed, append(pay("billing", "id", "{id}"), keyed...), ""},
	} {
		if got := strings.Join(describeKeyChanges(c.before, c.now), "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
