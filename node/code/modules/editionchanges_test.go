package modules

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec"
)

func TestEditionChange(t *testing.T) {
	without := []pyexec.Target{{Module: "shop", Name: "pay"}, {Module: "shop", Name: "rate"}}
	with := []pyexec.Target{
		{Module: "celery", Name: "chord"},
		{Module: "shop", Name: "pay", Edition: "2027", EditionChanges: []string{"strict=True"}},
		{Module: "shop", Name: "rate", Edition: "2027", EditionChanges: []string{cacheChange}},
	}
	var many []pyexec.Target
	for i := range 10 {
		many = append(many, pyexec.Target{Module: "m", Name: fmt.Sprint("f", i), Edition: "2027", EditionChanges: []string{"strict=True"}})
	}
	for name, c := range map[string]struct {
		before, now []pyexec.Target
		want        []string
	}{
		"on":             {without, with, []string{"2027 now applies", "adds strict=True to shop/pay\n", "to shop/rate. These caches start empty", "once= keys stay valid"}},
		"off":            {with, without, []string{"2027 no longer applies", "no longer adds strict=True to shop/pay\n", "results from before the edition"}},
		"imported twice": {without, slices.Concat(with, with), []string{"to shop/pay\n"}},
		"many":           {without, many, []string{"m/f7 and 2 more"}},
		"stays on":       {with, many, nil},
		"stays off":      {without, without, nil},
		"first version":  {nil, with, nil},
	} {
		got := strings.Join(describeEditionChange(c.before, c.now), "\n")
		if c.want == nil && got != "" || slices.ContainsFunc(c.want, func(want string) bool { return !strings.Contains(got, want) }) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
