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

// Stock knows what executions have of the resources of nodes. It is made for one state, and counted from what may be alive.
type Stock map[string]*inUse // by session

// inUse is what the executions of a session have.
type inUse struct {
	amounts state.Amounts
	gpus    map[int]int64 // in thousandths, by number
	expects int64         // bytes of memory
	holds   []*state.Hold
}

// grant is what an execution gets of its node.
type grant struct {
	uses    state.Amounts
	gpus    []int
	expects int64 // bytes of memory
}

// hold is the row by which an execution has it.
func (g grant) hold(e *state.Execution, session string, names []string) *state.Hold {
	if len(names)+len(g.uses) == 0 && g.expects == 0 {
		return nil
	}
	return &state.Hold{Workspace: e.Workspace, Execution: e.ID().String(), Session: session, Names: strings.Join(names, "\n"), Uses: g.uses, GPUs: g.gpus, Expects: g.expects}
}

// NewStock counts what is in use.
func NewStock(v *state.View) Stock {
	s := Stock{}
	for h := range v.Holds() {
		s.take(h)
	}
	return s
}

func (s Stock) take(h *state.Hold) {
	if h == nil || len(h.Uses) == 0 && h.Expects == 0 {
		return
	}
	used := s[h.Session]
	if used == nil {
		used = &inUse{amounts: state.Amounts{}, gpus: map[int]int64{}}
		s[h.Session] = used
	}
	for name, n := range h.Uses {
		used.amounts[name] += n
	}
	for _, gpu := range h.GPUs {
		used.gpus[gpu] += min(h.Uses[state.ResourceGPU], state.One)
	}
	used.expects, used.holds = used.expects+h.Expects, append(used.holds, h)
}

// Expected is how many bytes of memory the executions of a session are expected to use, beyond what their targets need.
func (s Stock) Expected(session string) int64 {
	if used := s[session]; used != nil {
		return used.expects
	}
	return 0
}

// memory is how many bytes the executions of a session need or are expected to use.
func (s Stock) memory(session string) int64 {
	return s.Used(session, state.ResourceMemory)/state.One + s.Expected(session)
}

func (s Stock) holds(session string) []*state.Hold {
	if used := s[session]; used != nil {
		return used.holds
	}
	return nil
}

// Used is how much of a resource of a session is in use.
func (s Stock) Used(session, name string) int64 {
	if used := s[session]; used != nil {
		return used.amounts[name]
	}
	return 0
}

// room gives what an execution would get of a session's resources now; false if too much of them is in use.
func (s Stock) room(session *state.Session, needs state.Amounts) (g grant, ok bool) {
	for name, n := range needs {
		if s.Used(session.ID, name)+n > session.Resources[name] {
			return grant{}, false
		}
	}
	g.uses = needs
	if n := needs[state.ResourceGPU]; n > 0 {
		g.gpus = s.gpus(session, n)
		return g, g.gpus != nil
	}
	return g, true
}

// gpus picks GPUs by number: whole ones that are free, or, for a part of one, the fullest that has room, so that whole ones stay
// free. It gives nil if there are too few.
func (s Stock) gpus(session *state.Session, n int64) (picked []int) {
	var used map[int]int64
	if of := s[session.ID]; of != nil {
		used = of.gpus
	}
	all := int(session.Resources[state.ResourceGPU] / state.One)
	if n < state.One {
		best := -1
		for gpu := range all {
			if used[gpu]+n <= state.One && (best < 0 || used[gpu] > used[best]) {
				best = gpu
			}
		}
		if best < 0 {
			return nil
		}
		return []int{best}
	}
	for gpu := 0; gpu < all && int64(len(picked))*state.One < n; gpu++ {
		if used[gpu] == 0 {
			picked = append(picked, gpu)
		}
	}
	if int64(len(picked))*state.One < n {
		return nil
	}
	return picked
}

// needsOf gives what the executions of a session's targets need, by class without tags; nil if none needs anything.
func needsOf(s *state.Session) (needs map[state.Class]state.Amounts) {
	for _, t := range s.Targets {
		if len(t.Needs) == 0 {
			continue
		}
		if needs == nil {
			needs = map[state.Class]state.Amounts{}
		}
		needs[t.Class(s.Workspace)] = t.Needs
	}
	return needs
}

// lacks names the resources of which a session has less than a class needs, whatever is in use.
func lacks(s *state.Session, c state.Class) (names []string) {
	needs := needsOf(s)[c.Untagged()]
	for _, name := range slices.Sorted(maps.Keys(needs)) {
		if s.Resources[name] < needs[name] {
			names = append(names, name)
		}
	}
	return names
}

// tooSmall says that none of some sessions has enough for a class; "" if one has. what names the target.
func tooSmall(sessions []*state.Session, c state.Class, what string) string {
	needed, unknown := "", []string{}
	var parts []string
	for _, s := range sessions {
		names := lacks(s, c)
		if len(names) == 0 {
			return ""
		}
		if needed == "" {
			needed, unknown = amountsText(needsOf(s)[c.Untagged()], names), slices.Clone(names)
		}
		unknown = slices.DeleteFunc(unknown, func(name string) bool { return s.Resources[name] > 0 })
		parts = append(parts, s.NodeName+" has "+cmp.Or(amountsText(s.Resources, names), "none"))
	}
	const most = 3
	if more := len(parts) - most; more > 0 {
		parts = append(parts[:most], fmt.Sprintf("%d more have too little", more))
	}
	text := fmt.Sprintf("no node that serves %s has %s, which it needs: %s", what, needed, strings.Join(parts, ", "))
	if len(unknown) > 0 { // the name may be misspelt
		all := map[string]bool{}
		for _, s := range sessions {
			for name, n := range s.Resources {
				all[name] = all[name] || n > 0
			}
		}
		maps.DeleteFunc(all, func(_ string, some bool) bool { return !some })
		if len(all) > 0 {
			text += "; there is " + strings.Join(slices.Sorted(maps.Keys(all)), ", ")
		}
	}
	return text
}

// amountsText writes those of the amounts that are named and not 0.
func amountsText(a state.Amounts, names []string) string {
	var parts []string
	for _, name := range names {
		if a[name] > 0 {
			parts = append(parts, state.AmountText(name, a[name]))
		}
	}
	return strings.Join(parts, " and ")
}

// ParseResources reads items of the form memory=64G, gpu=2 and licence=1, as people write them.
func ParseResources(items []string) (state.Amounts, error) {
	a := state.Amounts{}
	for _, item := range items {
		name, text, _ := strings.Cut(strings.TrimSpace(item), "=")
		n, err := parseAmount(name, text)
		if err != nil {
			return nil, fmt.Errorf("%q cannot be a resource: %w; write for example memory=64G,gpu=2,licence=1", item, err)
		}
		a[name] = n
	}
	return a, nil
}

// maxAmount is how much there can be of a resource: sums of two amounts are numbers too.
const maxAmount = math.MaxInt64 / state.One / 2

func parseAmount(name, text string) (int64, error) {
	if !tagName.MatchString(name) {
		return 0, errors.New("its name needs 1 to 20 letters, digits, _ and -")
	}
	shift := 0
	if name == state.ResourceMemory {
		digits := strings.TrimRight(text, "KMGT")
		by, known := map[string]int{"": 0, "K": 10, "M": 20, "G": 30, "T": 40}[text[len(digits):]]
		if !known {
			return 0, fmt.Errorf("%q is not a size such as 512M or 64G", text)
		}
		text, shift = digits, by
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 || n > maxAmount>>shift {
		return 0, fmt.Errorf("%q is not a whole number from 0", text)
	}
	return n << shift * state.One, nil
}
