package scheduler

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
)

// Allocations tracks the node resources held by executions that may be alive. It is valid for a
// single state.
type Allocations map[string]*sessionAllocation // by session

// sessionAllocation is the resources held by the executions of a session.
type sessionAllocation struct {
	amounts        state.Amounts
	gpus           map[int]int64 // in thousandths, by GPU index
	expectedMemory int64         // bytes of memory
	holds          []*state.Hold
}

// grant is the set of resources allocated to an execution on its node.
type grant struct {
	amounts        state.Amounts
	gpus           []int
	expectedMemory int64 // bytes of memory
}

// hold returns the row that records the grant and the named limits for an execution, or nil if it
// holds nothing.
func (g grant) hold(e *state.Execution, session string, names []string) *state.Hold {
	if len(names)+len(g.amounts) == 0 && g.expectedMemory == 0 {
		return nil
	}
	return &state.Hold{Workspace: e.Workspace, Execution: e.ID().String(), Session: session, Names: strings.Join(names, "\n"), Resources: g.amounts, GPUs: g.gpus, ExpectedMemory: g.expectedMemory}
}

// NewAllocations returns the resources that are in use in v.
func NewAllocations(v *state.View) Allocations {
	s := Allocations{}
	for h := range v.Holds() {
		s.add(h)
	}
	return s
}

func (s Allocations) add(h *state.Hold) {
	if h == nil || len(h.Resources) == 0 && h.ExpectedMemory == 0 {
		return
	}
	used := s[h.Session]
	if used == nil {
		used = &sessionAllocation{amounts: state.Amounts{}, gpus: map[int]int64{}}
		s[h.Session] = used
	}
	for name, n := range h.Resources {
		used.amounts[name] += n
	}
	for _, gpu := range h.GPUs {
		used.gpus[gpu] += min(h.Resources[state.ResourceGPU], state.AmountUnit)
	}
	used.expectedMemory, used.holds = used.expectedMemory+h.ExpectedMemory, append(used.holds, h)
}

// Expected returns the number of bytes of memory that the executions of a session are expected to
// use, beyond what their targets declare.
func (s Allocations) Expected(session string) int64 {
	if used := s[session]; used != nil {
		return used.expectedMemory
	}
	return 0
}

// memory returns the number of bytes that the executions of a session declare or are expected to
// use.
func (s Allocations) memory(session string) int64 {
	return s.Used(session, state.ResourceMemory)/state.AmountUnit + s.Expected(session)
}

func (s Allocations) holds(session string) []*state.Hold {
	if used := s[session]; used != nil {
		return used.holds
	}
	return nil
}

// Used returns the amount of a session's resource that is in use.
func (s Allocations) Used(session, name string) int64 {
	if used := s[session]; used != nil {
		return used.amounts[name]
	}
	return 0
}

// findGrant returns the grant that an execution would get from a session now, or false if too few
// resources are free.
func (s Allocations) findGrant(session *state.Session, needs state.Amounts) (g grant, ok bool) {
	for name, n := range needs {
		if s.Used(session.ID, name)+n > session.Resources[name] {
			return grant{}, false
		}
	}
	g.amounts = needs
	if n := needs[state.ResourceGPU]; n > 0 {
		g.gpus = s.pickGPUs(session, n)
		return g, g.gpus != nil
	}
	return g, true
}

// pickGPUs returns the indexes of the GPUs to allocate: free whole GPUs or, for a fraction, the
// fullest GPU that has room, so that whole GPUs stay free. It returns nil if too few are available.
func (s Allocations) pickGPUs(session *state.Session, n int64) (picked []int) {
	var used map[int]int64
	if held := s[session.ID]; held != nil {
		used = held.gpus
	}
	total := int(session.Resources[state.ResourceGPU] / state.AmountUnit)
	if n < state.AmountUnit {
		best := -1
		for gpu := range total {
			if used[gpu]+n <= state.AmountUnit && (best < 0 || used[gpu] > used[best]) {
				best = gpu
			}
		}
		if best < 0 {
			return nil
		}
		return []int{best}
	}
	for gpu := 0; gpu < total && int64(len(picked))*state.AmountUnit < n; gpu++ {
		if used[gpu] == 0 {
			picked = append(picked, gpu)
		}
	}
	if int64(len(picked))*state.AmountUnit < n {
		return nil
	}
	return picked
}

// resourceNeeds returns the resource requirements of a session's targets, by untagged class, or nil
// if there are none.
func resourceNeeds(s *state.Session) (needs map[state.Class]state.Amounts) {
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

// needsOf returns the resources that an execution of a class needs on a session.
func needsOf(s *state.Session, c state.Class) state.Amounts {
	if state.IsSent(c.Code) {
		return sentNeeds(c.Code)
	}
	return resourceNeeds(s)[c.Untagged()]
}

// missingResources returns the names of the resources for which a session's capacity is less than a
// class needs, regardless of current use.
func missingResources(s *state.Session, c state.Class) (names []string) {
	needs := needsOf(s, c)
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
		names := missingResources(s, c)
		if len(names) == 0 {
			return ""
		}
		if needed == "" {
			needed, unknown = formatAmounts(needsOf(s, c), names), slices.Clone(names)
		}
		unknown = slices.DeleteFunc(unknown, func(name string) bool { return s.Resources[name] > 0 })
		parts = append(parts, s.NodeName+" has "+cmp.Or(formatAmounts(s.Resources, names), "none"))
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

// formatAmounts formats the named amounts that are not 0.
func formatAmounts(a state.Amounts, names []string) string {
	var parts []string
	for _, name := range names {
		if a[name] > 0 {
			parts = append(parts, state.FormatAmount(name, a[name]))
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

// maxAmount is the maximum amount of a resource, chosen so that the sum of two amounts does not
// overflow.
const maxAmount = math.MaxInt64 / state.AmountUnit / 2

func parseAmount(name, text string) (int64, error) {
	if !tagNamePattern.MatchString(name) {
		return 0, errors.New("the name must consist of 1 to 20 letters, digits, _ and -")
	}
	shift := 0
	if name == state.ResourceMemory {
		digits := strings.TrimRight(text, "KMGT")
		bits, known := map[string]int{"": 0, "K": 10, "M": 20, "G": 30, "T": 40}[text[len(digits):]]
		if !known {
			return 0, fmt.Errorf("%q is not a size such as 512M or 64G", text)
		}
		text, shift = digits, bits
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 || n > maxAmount>>shift {
		return 0, fmt.Errorf("%q is not a non-negative integer", text)
	}
	return n << shift * state.AmountUnit, nil
}
