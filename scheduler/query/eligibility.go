package query

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file defines where an execution may run: the rule that placement applies, and the messages
// that explain it to users.

// SameNode is the requirement of calls with same_node=True. Its value is the ID of the node that
// runs the caller. No tag can have this name.
const SameNode = "@node"

// RequireCallerNode returns tags plus the requirement that a call run on its caller's node.
func RequireCallerNode(caller *state.Execution, tags state.Tags) state.Tags {
	merged := state.Tags{SameNode: {caller.Node}}
	maps.Copy(merged, tags)
	return merged
}

// SplitCallerNode splits the requirements of a class into the caller's node ("" if any node may run
// the class) and the remaining tags.
func SplitCallerNode(requires string) (node, tags string) {
	others := state.Tags{}
	for _, r := range state.ParseRequires(requires) {
		if r.Name == SameNode {
			node = r.Values[0]
		} else {
			others[r.Name] = r.Values
		}
	}
	return node, others.Canonical()
}

// SameNodeSuffix returns a note to append to a wait reason if only the caller's node may run the
// execution.
func SameNodeSuffix(requires string) string {
	if node, _ := SplitCallerNode(requires); node == "" {
		return ""
	}
	return " (with same_node=True, only its caller's node is eligible)"
}

// DrainingSessionFor returns the draining session that still accepts an execution, or nil. A
// session does so if no other session can run the execution and its node is waiting for the
// execution's caller. A stopping node does not wait for a durable caller that can resume elsewhere,
// unless only this node may run the call.
func DrainingSessionFor(v *state.View, e *state.Execution) *state.Session {
	if s := drainedSessionFor(v, e); s != nil {
		return s
	}
	caller := callerOf(v, e)
	if caller == nil || caller.Result != nil && !WritesStreams(v, caller) {
		return nil
	}
	s := v.Session(caller.Session)
	if s == nil || s.State != state.SessionDraining || refusesOwnCalls(s) || !onlyEligible(v, s, e) {
		return nil
	}
	if node, _ := SplitCallerNode(e.Requires); node == "" && v.Step(caller.ID().StepID()).Durable && !HasOpenedStream(v, caller) && DrainingSessionFor(v, caller) == nil {
		return nil
	}
	return s
}

// onlyEligible reports whether s can run e and no open session can.
func onlyEligible(v *state.View, s *state.Session, e *state.Execution) bool {
	class := e.Class()
	return s.Serves(class) && Fits(s, state.ParseRequires(e.Requires)) && len(MissingResources(s, class)) == 0 &&
		(NoSessionReason(v, class) != "" || len(NewDeadlines(v, v.Time()).Obstacles(e)) > 0)
}

// callerOf returns the latest attempt of the execution that called e, or nil if e was started
// externally.
func callerOf(v *state.View, e *state.Execution) *state.Execution {
	caller := ParentOf(v, e.ID().StepID())
	for caller != nil && caller.Result != nil && caller.Result.Type == state.ResultSpawned { // a workflow call that became a run
		caller = ParentOf(v, caller.ID().StepID())
	}
	if caller == nil {
		return nil
	}
	return LastAttempt(v, caller)
}

// NodeGone reports whether a node no longer serves a workspace, so that everything it ran there is
// lost.
func NodeGone(v *state.View, workspace, node string) bool {
	for s := range v.SessionsByNode(node) {
		if s.State != state.SessionLost && s.Workspace == workspace {
			return false
		}
	}
	return true
}

// Fits reports whether a session satisfies the requirements: it provides one value of each
// requirement, and the requirements include every tag in its Accepts, with an accepted value.
func Fits(s *state.Session, required []state.Requirement) bool {
	for _, r := range required {
		if !Provides(s, r) {
			return false
		}
	}
	return Accepts(s, required)
}

// Provides reports whether a session has one of the required values.
func Provides(s *state.Session, r state.Requirement) bool {
	if r.Name == SameNode {
		return slices.Contains(r.Values, s.Node)
	}
	return overlap(s.Provides[r.Name], r.Values) || overlap(s.Accepts[r.Name], r.Values) || r.Name == "node" && slices.Contains(r.Values, s.Node)
}

// Accepts reports whether the requirements include every tag in the session's Accepts.
func Accepts(s *state.Session, required []state.Requirement) bool {
	for name, values := range s.Accepts {
		if !slices.ContainsFunc(required, func(r state.Requirement) bool { return r.Name == name && overlap(values, r.Values) }) {
			return false
		}
	}
	return true
}

// HasTag reports whether a session has any value for a tag.
func HasTag(s *state.Session, name string) bool {
	return name == SameNode || len(s.Provides[name])+len(s.Accepts[name]) > 0
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(value string) bool { return slices.Contains(b, value) })
}

// NoSessionReason returns a message that explains why no session could run the executions of a
// class, even with free slots, or "" if one could. It uses only replicated state, so any node can
// call it.
func NoSessionReason(v *state.View, c state.Class) string {
	if v.Paused() {
		return "the mesh was recovered or restored and is paused until 'coflux resume'"
	}
	node, tags := SplitCallerNode(c.Requires)
	if node != "" && NodeGone(v, c.Workspace, node) {
		return "it must run on its caller's node (same_node=True), which is gone"
	}
	anywhere := c
	anywhere.Requires = tags
	reason := noSessionReason(v, anywhere, node, nil)
	if reason == "" {
		return ""
	}
	if installing := InstallingWorkers(v, c); len(installing) > 0 {
		reason = installingReason(v, c, installing)
	} else if standby := StandbyWorkers(v, c); len(standby) > 0 {
		reason = cmp.Or(noSessionReason(v, anywhere, node, standby), reason)
	}
	return reason + SameNodeSuffix(c.Requires)
}

// noSessionReason implements NoSessionReason for a single node, or for all nodes if node is "".
func noSessionReason(v *state.View, c state.Class, node string, standby []*state.Session) string {
	target := DescribeTarget(c)
	var serving, stopping []*state.Session
	moduleServed := false
	for _, s := range slices.AppendSeq(standby, v.SessionsByWorkspace(c.Workspace)) {
		switch {
		case s.State == state.SessionLost || node != "" && s.Node != node:
		case !s.Serves(c):
			moduleServed = moduleServed || slices.ContainsFunc(s.Targets, func(t state.DeclaredTarget) bool {
				return t.Module == c.Module && !t.Partial && (c.Code == "" || t.Code == c.Code)
			})
		case s.State == state.SessionDraining:
			stopping = append(stopping, s)
		default:
			serving = append(serving, s)
		}
	}
	required := state.ParseRequires(c.Requires)
	lacksTags := func(s *state.Session) bool { return !Fits(s, required) }
	matching := slices.DeleteFunc(slices.Clone(serving), lacksTags)
	eligible := slices.DeleteFunc(slices.Clone(stopping), func(s *state.Session) bool { return lacksTags(s) || len(MissingResources(s, c)) > 0 })
	switch {
	case len(matching) > 0 && (len(eligible) == 0 || insufficientResourcesMessage(matching, c, target) == ""):
		return insufficientResourcesMessage(matching, c, target)
	case len(serving) == 0 && len(stopping) > 0:
		return "the only nodes that serve " + target + " " + DrainingReason(stopping)
	case len(eligible) > 0:
		return "the only nodes that can run " + target + " " + DrainingReason(eligible)
	case len(serving) == 0 && state.IsSent(c.Code):
		return noRuntimeReason(v, c)
	case len(serving) == 0 && c.Code != "" && moduleServed:
		return target + " is not in version " + formatCodeVersion(v, c)
	case len(serving) == 0 && v.IsOldCode(c.Workspace, c.Code):
		return "no node serves version " + formatCodeVersion(v, c) + OldCodeNote
	case len(serving) == 0 && c.Code != "":
		return "no node has imported version " + formatCodeVersion(v, c) + " yet: 'coflux deployments' shows what is blocking it"
	case len(serving) == 0 && moduleServed:
		return "no node serves " + target + ", although its module is served: 'coflux nodes' shows which targets are refused, and the code may be older or newer"
	case len(serving) == 0:
		return "no node serves " + target + " in this workspace: deploy it, or start a node with --repo " + c.Module + ". If a node has the module, 'coflux nodes' shows why it cannot be imported"
	}
	if reason := UnmetRequirement(v, serving, c, target); reason != "" {
		return reason
	}
	if len(required) == 0 {
		return "the nodes that serve " + target + " accept only work that requires their tags (--accepts), but this execution requires none"
	}
	return "the nodes that serve " + target + " and provide " + FormatRequirements(required) + " accept only work that requires other tags too (--accepts)"
}

// UnmetRequirement describes the requirement of a class's target that none of the serving nodes
// meets. It returns "" if one node meets them all.
func UnmetRequirement(v *state.View, serving []*state.Session, c state.Class, target string) string {
	if len(serving) == 0 {
		return ""
	}
	required := state.ParseRequires(c.Requires)
	providers := slices.Clone(serving)
	for _, r := range required {
		lacksRequirement := func(s *state.Session) bool { return !Provides(s, r) }
		if !slices.ContainsFunc(serving, func(s *state.Session) bool { return !lacksRequirement(s) }) {
			if name := offlineNode(v, c.Workspace, r); name != "" {
				return "it can only run on node " + name + ", which is offline or does not serve this workspace"
			}
			return "no node that serves " + target + " provides " + FormatRequirement(withNodeNames(v, r)) + providedTagsSuffix(serving, r.Name)
		}
		providers = slices.DeleteFunc(providers, lacksRequirement)
	}
	if len(providers) == 0 {
		return "no node that serves " + target + " provides all of " + FormatRequirements(required)
	}
	return insufficientResourcesMessage(providers, c, target)
}

// DescribeTarget returns a description such as "the workflow shop/report".
func DescribeTarget(c state.Class) string {
	return fmt.Sprintf("the %s %s/%s", c.Type, c.Module, c.Target)
}

// maxListedTags is the maximum number of tags listed in a message.
const maxListedTags = 10

// providedTagsSuffix returns a message suffix that lists the tags that the sessions do provide,
// since one of them may have been intended. Node tags are listed only if a node tag is required.
func providedTagsSuffix(serving []*state.Session, requiredTag string) string {
	tagSet := map[string]bool{}
	for _, s := range serving {
		for name, values := range s.Provides {
			for _, value := range values {
				if name != "node" || name == requiredTag {
					tagSet[name+":"+value] = true
				}
			}
		}
	}
	if len(tagSet) == 0 {
		return ""
	}
	tags := slices.Sorted(maps.Keys(tagSet))
	if excess := len(tags) - maxListedTags; excess > 0 {
		tags = append(tags[:maxListedTags], strconv.Itoa(excess)+" more")
	}
	return "; available: " + strings.Join(tags, ", ")
}

// withNodeNames returns a requirement with node names in place of node IDs.
func withNodeNames(v *state.View, r state.Requirement) state.Requirement {
	if r.Name == "node" {
		r.Values = slices.Clone(r.Values)
		for i, id := range r.Values {
			if m := v.Member(id); m != nil {
				r.Values[i] = fmt.Sprintf("%s (%s)", m.Name, id)
			}
		}
	}
	return r
}

// offlineNode returns the name of the node that a requirement selects by its ID, if the node has no
// session in the workspace and no other node has that name. Otherwise it returns "".
func offlineNode(v *state.View, workspace string, r state.Requirement) string {
	if r.Name != "node" || len(r.Values) != 1 {
		return ""
	}
	pinned := v.Member(r.Values[0])
	if pinned == nil || !NodeGone(v, workspace, pinned.ID) {
		return ""
	}
	for m := range v.Members() {
		if m.Name == pinned.Name && m.ID != pinned.ID {
			return ""
		}
	}
	return pinned.Name
}

func FormatRequirement(r state.Requirement) string {
	return r.Name + ":" + strings.Join(r.Values, " or "+r.Name+":")
}

func FormatRequirements(required []state.Requirement) string {
	var parts []string
	for _, r := range required {
		parts = append(parts, FormatRequirement(r))
	}
	return strings.Join(parts, " and ")
}

// MayPrefetch reports whether e may be assigned before it can start. After a crash it
// may count as started, so another attempt must follow. A run that can expire stays in the queue.
func MayPrefetch(v *state.View, e *state.Execution) bool {
	s := v.Step(e.ID().StepID())
	return s != nil && !s.Once && (s.Durable || RetriesLeft(v, s, e)) &&
		e.Attempt == 1 && e.Job.Expires == 0 && s.Items == 0 && e.DeferKey == "" && e.BlockedBy == "" && e.Interruption == nil && !state.IsSent(e.Code)
}
