package query

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

// ResourceNeeds returns the resource requirements of a session's targets, by untagged class, or nil
// if there are none.
func ResourceNeeds(s *state.Session) (needs map[state.Class]state.Amounts) {
	for _, t := range s.Targets {
		if len(t.Resources) == 0 {
			continue
		}
		if needs == nil {
			needs = map[state.Class]state.Amounts{}
		}
		needs[t.Class(s.Workspace)] = t.Resources
	}
	return needs
}

// NeedsOf returns the resources that an execution of a class needs on a session.
func NeedsOf(s *state.Session, c state.Class) state.Amounts {
	if state.IsSent(c.Code) {
		return SentNeeds(c.Code)
	}
	return ResourceNeeds(s)[c.Untagged()]
}

// MissingResources returns the names of the resources for which a session's capacity is less than a
// class needs, regardless of current use.
func MissingResources(s *state.Session, c state.Class) (names []string) {
	needs := NeedsOf(s, c)
	for _, name := range slices.Sorted(maps.Keys(needs)) {
		if s.Resources[name] < needs[name] {
			names = append(names, name)
		}
	}
	return names
}

// insufficientResourcesMessage returns a message saying that none of the sessions has enough
// resources for a class, or "" if one does. target names the class's target.
func insufficientResourcesMessage(sessions []*state.Session, c state.Class, target string) string {
	needed, unknown := "", []string{}
	var parts []string
	for _, s := range sessions {
		names := MissingResources(s, c)
		if len(names) == 0 {
			return ""
		}
		if needed == "" {
			needed, unknown = FormatAmounts(NeedsOf(s, c), names), slices.Clone(names)
		}
		unknown = slices.DeleteFunc(unknown, func(name string) bool { return s.Resources[name] > 0 })
		parts = append(parts, s.NodeName+" has "+cmp.Or(FormatAmounts(s.Resources, names), "none"))
	}
	const maxListed = 3
	if excess := len(parts) - maxListed; excess > 0 {
		parts = append(parts[:maxListed], fmt.Sprintf("%d more have insufficient resources", excess))
	}
	text := fmt.Sprintf("no node that serves %s has %s, which it needs: %s", target, needed, strings.Join(parts, ", "))
	if len(unknown) > 0 { // the name may be misspelled
		available := map[string]bool{}
		for _, s := range sessions {
			for name, n := range s.Resources {
				available[name] = available[name] || n > 0
			}
		}
		maps.DeleteFunc(available, func(_ string, present bool) bool { return !present })
		if len(available) > 0 {
			text += "; available: " + strings.Join(slices.Sorted(maps.Keys(available)), ", ")
		}
	}
	return text
}

// FormatAmount formats an amount of a resource as users write it: memory=8G, gpu=0.5.
func FormatAmount(name string, n int64) string {
	text := strconv.FormatFloat(float64(n)/state.AmountUnit, 'f', -1, 64)
	if name == state.ResourceMemory {
		text = bytesize.FormatShort(n / state.AmountUnit)
	}
	return name + "=" + text
}

// FormatAmounts formats the named amounts that are not 0.
func FormatAmounts(a state.Amounts, names []string) string {
	var parts []string
	for _, name := range names {
		if a[name] > 0 {
			parts = append(parts, FormatAmount(name, a[name]))
		}
	}
	return strings.Join(parts, " and ")
}

// ParseResources parses user input of the form memory=64G, gpu=2 or licence=1.
func ParseResources(items []string) (state.Amounts, error) {
	a := state.Amounts{}
	for _, item := range items {
		name, text, _ := strings.Cut(strings.TrimSpace(item), "=")
		n, err := parseAmount(name, text)
		if err != nil {
			return nil, fmt.Errorf("invalid resource %q: %w; for example, use memory=64G,gpu=2,licence=1", item, err)
		}
		a[name] = n
	}
	return a, nil
}

// MaxAmount is the maximum amount of a resource, chosen so that the sum of two amounts does not
// overflow.
const MaxAmount = math.MaxInt64 / state.AmountUnit / 2

func parseAmount(name, text string) (int64, error) {
	if !TagNamePattern.MatchString(name) {
		return 0, errors.New("the name must consist of 1 to 20 letters, digits, _ and -")
	}
	if name == state.ResourceMemory {
		size, err := bytesize.ParseBinary(text)
		if err != nil || size > MaxAmount {
			return 0, fmt.Errorf("%q is not a size such as 512M or 64G", text)
		}
		return size * state.AmountUnit, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 || n > MaxAmount {
		return 0, fmt.Errorf("%q is not a non-negative integer", text)
	}
	return n * state.AmountUnit, nil
}
