package state

import "iter"

// Gate records that executions of a target are waiting for a named limit (Execution.BlockedBy), and
// when to check them again. A full limit therefore costs nothing, however many executions are
// waiting.
type Gate struct {
	rowCommon
	Workspace string     `codec:"w"`
	Module    string     `codec:"m"`
	Target    string     `codec:"t"`
	Type      TargetType `codec:"y"`
	Code      string     `codec:"co,omitempty"`
	Name      string     `codec:"n"`
	// OpensAt is the log time before which the limit has no capacity, as long as the limits are
	// those identified by LimitsVersion. If it may have capacity at any time, OpensAt is when an
	// execution waiting for it was last served, so that limit names are served round-robin.
	OpensAt       int64 `codec:"o,omitempty"`
	LimitsVersion int64 `codec:"u,omitempty"`
}

func (*Gate) table() Table  { return TableGates }
func (g *Gate) key() string { return g.Class().targetPrefix() + join(g.Name) }

func (g *Gate) intern(internString func(*string)) {
	internString(&g.Workspace)
	internString(&g.Module)
	internString(&g.Target)
	internString((*string)(&g.Type))
	internString(&g.Code)
}

func (g *Gate) opensKey() string {
	return g.Class().targetPrefix() + be8(g.LimitsVersion) + be8(g.OpensAt) + g.Name
}

// Class returns the class of the gate's target, without tags.
func (g *Gate) Class() Class {
	return Class{Workspace: g.Workspace, Module: g.Module, Target: g.Target, Type: g.Type, Code: g.Code}
}

// HasGate reports whether a gate with the key of g exists.
func (v *View) HasGate(g *Gate) bool { return getRow[*Gate](v, TableGates, "id", g.key()) != nil }

// Gates walks the gates of a workspace.
func (v *View) Gates(workspace string) iter.Seq[*Gate] {
	return walk[*Gate](v, TableGates, "id", join(workspace), "")
}

// GatedTargets walks the targets that have executions waiting for named limits.
func (v *View) GatedTargets() iter.Seq[Class] {
	return func(yield func(Class) bool) {
		for from, more := "", true; more; {
			more = false
			for g := range walk[*Gate](v, TableGates, "opens", "", from) {
				from, more = g.Class().PositionAfter(""), yield(g.Class())
				break
			}
		}
	}
}

// DueGates walks the gates of a target at which an execution may be able to start: all except those
// that open after now under the current limits. Gates recorded under other limits come first, then
// those that have waited longest. It calls wakeAt with the time at which the first remaining gate
// opens.
func (v *View) DueGates(c Class, limitsVersion, now int64, wakeAt func(at int64)) iter.Seq[*Gate] {
	return func(yield func(*Gate) bool) {
		prefix := c.targetPrefix()
		for _, from := range []string{"", prefix + be8(limitsVersion+1)} { // limits versions below and above the current one
			for g := range walk[*Gate](v, TableGates, "opens", prefix, from) {
				if from == "" && g.LimitsVersion >= limitsVersion {
					break
				}
				if !yield(g) {
					return
				}
			}
		}
		for g := range walk[*Gate](v, TableGates, "opens", prefix, prefix+be8(limitsVersion)) {
			if g.LimitsVersion != limitsVersion {
				return
			}
			if g.OpensAt > now {
				wakeAt(g.OpensAt)
				return
			}
			if !yield(g) {
				return
			}
		}
	}
}

// ClassesBlockedBy walks the classes of a target that are waiting for the named limit, or for no
// limit if name is "".
func (v *View) ClassesBlockedBy(c Class, name string) iter.Seq[Class] {
	return func(yield func(Class) bool) {
		c.Requires, c.BlockedBy = "", name
		for next, ok := v.ClassFrom(c.key()); ok && next.BlockedBy == name && next.Untagged() == c.Untagged() && yield(next); {
			next, ok = v.ClassFrom(next.Next())
		}
	}
}
