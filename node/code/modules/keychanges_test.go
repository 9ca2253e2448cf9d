package modules

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func TestKeyChanges(t *testing.T) {
	pay := func(module, parameter, once string) []protocol.Target {
		return []protocol.Target{{Module: module, Name: "pay", Once: once, Signature: "(" + parameter + ",user)"}}
	}
	keyed := pay("shop", "id", "pay:{id}")
	for name, c := range map[string]struct {
		before, now []protocol.Target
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
		"no recorded keys":    {pay("shop", "id", "unused:{id}"), keyed, ""},
		"no prefix":           {pay("shop", "id", "{id}"), keyed, "has changed"},
		"namesake":            {keyed, append(pay("billing", "id", "{id}"), keyed...), ""},
	} {
		hasKeys := func(prefix string) bool { return strings.HasPrefix("pay:1", prefix) }
		changes, warnings := describeKeyChanges(c.before, c.now, hasKeys)
		if (len(warnings) > 0) != (name == "added") {
			t.Errorf("%s: only a new option is accepted with a warning, got %q", name, warnings)
		}
		got := strings.Join(slices.AppendSeq(warnings, maps.Values(changes)), "\n")
		if !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
