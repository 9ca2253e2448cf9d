package placement

import (
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Allocations tracks the node resources held by executions that may be alive. It is valid for a
// single state.
type Allocations map[string]*sessionAllocation // by session; the sessions of a node share one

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
	for session := range v.Sessions() {
		if session.IsSecondary() && s[session.ID] == nil {
			shared := newSessionAllocation()
			for sibling := range v.SessionsByNode(session.Node) {
				s[sibling.ID] = shared
			}
		}
	}
	for h := range v.Holds() {
		s.add(h)
	}
	return s
}

func newSessionAllocation() *sessionAllocation {
	return &sessionAllocation{amounts: state.Amounts{}, gpus: map[int]int64{}}
}

func (s Allocations) add(h *state.Hold) {
	if h != nil {
		s.addTo(h.Session, h)
	}
}

// addTo counts a hold for a session of the hold's node.
func (s Allocations) addTo(session string, h *state.Hold) {
	if len(h.Resources) == 0 && h.ExpectedMemory == 0 {
		return
	}
	used := s[session]
	if used == nil {
		used = newSessionAllocation()
		s[session] = used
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
