package scheduler

import (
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

// requireCallerNode returns tags plus the requirement that a call run on its caller's node.
func requireCallerNode(caller *state.Execution, tags state.Tags) state.Tags {
	merged := state.Tags{SameNode: {caller.Node}}
	maps.Copy(merged, tags)
	return merged
}

// homeNode returns the node to which an execution's calls with same_node=True are attributed. If
// the execution resumes on another node after a loss, the calls are repeated there because the
// files are lost, unless they have restart=False. After a suspension they are not repeated, or the
// execution could keep suspending on them forever.
func (d *decision) homeNode(e *state.Execution) string {
	for {
		prev := predecessorOf(&d.View, e)
		if prev == nil || prev.Result.Type != state.ResultSuspended {
			return e.Node
		}
		e = prev
	}
}

// splitCallerNode splits the requirements of a class into the caller's node ("" if any node may run
// the class) and the remaining tags.
func splitCallerNode(requires string) (node, tags string) {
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

// sameNodeSuffix returns a note to append to a wait reason if only the caller's node may run the
// execution.
func sameNodeSuffix(requires string) string {
	if node, _ := splitCallerNode(requires); node == "" {
		return ""
	}
	return " (with same_node=True, only its caller's node is eligible)"
}

// drainingSessionFor returns the draining session that still accepts an execution, or nil. A
// session does so if no other session can run the execution and its node is waiting for the
// execution's caller. A stopping node does not wait for a durable caller that can resume elsewhere,
// unless only this node may run the call.
func drainingSessionFor(v *state.View, e *state.Execution) *state.Session {
	if s := drainedSessionFor(v, e); s != nil {
		return s
	}
	caller := callerOf(v, e)
	if caller == nil || caller.Result != nil && !writesStreams(v, caller) {
		return nil
	}
	s := v.Session(caller.Session)
	if s == nil || s.State != state.SessionDraining || refusesOwnCalls(s) || !onlyEligible(v, s, e) {
		return nil
	}
	if node, _ := splitCallerNode(e.Requires); node == "" && v.Step(caller.ID().StepID()).Durable && !hasOpenedStream(v, caller) && drainingSessionFor(v, caller) == nil {
		return nil
	}
	return s
}

// onlyEligible reports whether s can run e and no open session can.
func onlyEligible(v *state.View, s *state.Session, e *state.Execution) bool {
	class := e.Class()
	return s.Serves(class) && fits(s, state.ParseRequires(e.Requires)) && len(missingResources(s, class)) == 0 &&
		(NoSessionReason(v, class) != "" || len(newDeadlines(v, v.Time()).obstacles(e)) > 0)
}

// callerOf returns the latest attempt of the execution that called e, or nil if e was started
// externally.
func callerOf(v *state.View, e *state.Execution) *state.Execution {
	caller := parentOf(v, e.ID().StepID())
	for caller != nil && caller.Result != nil && caller.Result.Type == state.ResultSpawned { // a workflow call that became a run
		caller = parentOf(v, caller.ID().StepID())
	}
	if caller == nil {
		return nil
	}
	return lastAttempt(v, caller)
}

// nodeGone reports whether a node no longer serves a workspace, so that everything it ran there is
// lost.
func nodeGone(v *state.View, workspace, node string) bool {
	for s := range v.SessionsByNode(node) {
		if s.State != state.SessionLost && s.Workspace == workspace {
			return false
		}
	}
	return true
}

// fits reports whether a session satisfies the requirements: it provides one value of each
// requirement, and the requirements include every tag in its Accepts, with an accepted value.
func fits(s *state.Session, required []state.Requirement) bool {
	for _, r := range required {
		if !provides(s, r) {
			return false
		}
	}
	return accepts(s, required)
}

// provides reports whether a session has one of the required values.
func provides(s *state.Session, r state.Requirement) bool {
	if r.Name == SameNode {
		return slices.Contains(r.Values, s.Node)
	}
	return overlap(s.Provides[r.Name], r.Values) || overlap(s.Accepts[r.Name], r.Values) || r.Name == "node" && slices.Contains(r.Values, s.Node)
}

// accepts reports whether the requirements include every tag in the session's Accepts.
func accepts(s *state.Session, required []state.Requirement) bool {
	for name, values := range s.Accepts {
		if !slices.ContainsFunc(required, func(r state.Requirement) bool { return r.Name == name && overlap(values, r.Values) }) {
			return false
		}
	}
	return true
}

// hasTag reports whether a session has any value for a tag.
func hasTag(s *state.Session, name string) bool {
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
	node, tags := splitCallerNode(c.Requires)
	if node != "" && nodeGone(v, c.Workspace, node) {
		return "it must run on its caller's node (same_node=True), which is gone"
	}
	suffix := sameNodeSuffix(c.Requires)
	c.Requires = tags
	if reason := noSessionReason(v, c, node); reason != "" {
		return reason + suffix
	}
	return ""
}

// noSessionReason implements NoSessionReason for a single node, or for all nodes if node is "".
func noSessionReason(v *state.View, c state.Class, node string) string {
	target := describeTarget(c)
	var serving, stopping []*state.Session
	moduleServed := false
	for s := range v.SessionsByWorkspace(c.Workspace) {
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
	lacksTags := func(s *state.Session) bool { return !fits(s, required) }
	matching := slices.DeleteFunc(slices.Clone(serving), lacksTags)
	eligible := slices.DeleteFunc(slices.Clone(stopping), func(s *state.Session) bool { return lacksTags(s) || len(missingResources(s, c)) > 0 })
	switch {
	case len(matching) > 0 && (len(eligible) == 0 || insufficientResourcesMessage(matching, c, target) == ""):
		return insufficientResourcesMessage(matching, c, target)
	case len(serving) == 0 && len(stopping) > 0:
		return "the only nodes that serve " + target + " " + drainingReason(stopping)
	case len(eligible) > 0:
		return "the only nodes that can run " + target + " " + drainingReason(eligible)
	case len(serving) == 0 && state.IsSent(c.Code):
		return noRuntimeReason(v, c)
	case len(serving) == 0 && c.Code != "" && moduleServed:
		return target + " is not in version " + formatCodeVersion(v, c)
	case len(serving) == 0 && v.IsOldCode(c.Workspace, c.Code):
		return "no node serves version " + formatCodeVersion(v, c) + oldCodeNote
	case len(serving) == 0 && c.Code != "":
		return "no node has imported version " + formatCodeVersion(v, c) + " yet: 'coflux deployments' shows what is blocking it"
	case len(serving) == 0 && moduleServed:
		return "no node serves " + target + ", although its module is served: 'coflux nodes' shows which targets are refused, and the code may be older or newer"
	case len(serving) == 0:
		return "no node serves " + target + " in this workspace: deploy it, or start a node with --repo " + c.Module + ". If a node has the module, 'coflux nodes' shows why it cannot be imported"
	}
	if reason := unmetRequirement(v, serving, c, target); reason != "" {
		return reason
	}
	if len(required) == 0 {
		return "the nodes that serve " + target + " accept only work that requires their tags (--accepts), but this execution requires none"
	}
	return "the nodes that serve " + target + " and provide " + formatRequirements(required) + " accept only work that requires other tags too (--accepts)"
}

// unmetRequirement describes the requirement of a class's target that none of the serving nodes
// meets. It returns "" if one node meets them all.
func unmetRequirement(v *state.View, serving []*state.Session, c state.Class, target string) string {
	if len(serving) == 0 {
		return ""
	}
	required := state.ParseRequires(c.Requires)
	providers := slices.Clone(serving)
	for _, r := range required {
		lacksRequirement := func(s *state.Session) bool { return !provides(s, r) }
		if !slices.ContainsFunc(serving, func(s *state.Session) bool { return !lacksRequirement(s) }) {
			if name := offlineNode(v, c.Workspace, r); name != "" {
				return "it can only run on node " + name + ", which is offline or does not serve this workspace"
			}
			return "no node that serves " + target + " provides " + formatRequirement(withNodeNames(v, r)) + providedTagsSuffix(serving, r.Name)
		}
		providers = slices.DeleteFunc(providers, lacksRequirement)
	}
	if len(providers) == 0 {
		return "no node that serves " + target + " provides all of " + formatRequirements(required)
	}
	return insufficientResourcesMessage(providers, c, target)
}

// slotWaitReason describes the nodes that could run an execution, returns the executions running
// there, and counts the executions queued ahead of it.
func (ex *QueueExplainer) slotWaitReason(e *state.Execution) (reason string, holders []string, ahead int) {
	var names, unreachable []string
	var eligible []*state.Session
	required := state.ParseRequires(e.Requires)
	for s := range ex.view.SessionsByWorkspace(e.Workspace) {
		switch {
		case !ex.mayAccept(s, e) || !s.Serves(e.Class()) || !fits(s, required) || !ex.hasRoom(s, e):
		case s.UnresponsiveSince != 0:
			unreachable = append(unreachable, s.NodeName)
		default:
			names, eligible = append(names, s.NodeName), append(eligible, s)
		}
	}
	if len(names) == 0 {
		return "the nodes that could run it are unreachable: " + strings.Join(unreachable, ", ") + sameNodeSuffix(e.Requires), nil, 0
	}
	slices.Sort(names)
	return "it will start when a slot is free on " + strings.Join(slices.Compact(names), " or ") + sameNodeSuffix(e.Requires) + unfitWorkersSuffix(ex.view, e.Class()), ex.running(eligible), ex.countAhead(e, eligible)
}

// hasRoom reports whether a session has the resources for an execution now.
func (ex *QueueExplainer) hasRoom(s *state.Session, e *state.Execution) bool {
	if ex.capacity == nil {
		ex.capacity = newCapacity(ex.view, ex.view.Time())
	}
	needs, demand := needsOf(s, e.Class()), ex.demand(e)
	if _, ok := ex.capacity.findGrant(s, needs); !ok || ex.capacity.fits(s, needs, demand) {
		return ok
	}
	fallback, _ := ex.capacity.fallbackSession(demand)
	return fallback != nil && fallback.ID == s.ID
}

// resourcesInUse describes the resources that an execution waits for because others hold them, and
// returns a predicate that matches those holds. The reason is "" if some session has capacity.
func (ex *QueueExplainer) resourcesInUse(e *state.Execution) (reason string, matchHold func(*state.Hold) bool) {
	var parts []string
	needed, shortages := "", map[string][]string{} // by session
	required := state.ParseRequires(e.Requires)
	for s := range ex.view.SessionsByWorkspace(e.Workspace) {
		if !ex.mayAccept(s, e) || !s.Serves(e.Class()) || !fits(s, required) || len(missingResources(s, e.Class())) > 0 {
			continue
		}
		if ex.hasRoom(s, e) {
			return "", nil
		}
		needs := needsOf(s, e.Class())
		for _, name := range slices.Sorted(maps.Keys(needs)) {
			used := ex.capacity.Used(s.ID, name)
			if used+needs[name] > s.Resources[name] || name == state.ResourceGPU && ex.capacity.pickGPUs(s, needs[name]) == nil {
				shortages[s.ID] = append(shortages[s.ID], name)
				_, total, _ := strings.Cut(state.FormatAmount(name, s.Resources[name]), "=")
				parts = append(parts, fmt.Sprintf("%s of %s on %s", state.FormatAmount(name, used), total, s.NodeName))
			}
		}
		needed = formatAmounts(needs, shortages[s.ID])
	}
	if len(parts) == 0 {
		return ex.memoryWaitReason(e)
	}
	return fmt.Sprintf("it needs %s, but other executions are using %s%s", needed, strings.Join(parts, ", "), sameNodeSuffix(e.Requires)), func(h *state.Hold) bool {
		return slices.ContainsFunc(shortages[h.Session], func(name string) bool { return h.Resources[name] > 0 })
	}
}

// describeTarget returns a description such as "the workflow shop/report".
func describeTarget(c state.Class) string {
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
	if pinned == nil || !nodeGone(v, workspace, pinned.ID) {
		return ""
	}
	for m := range v.Members() {
		if m.Name == pinned.Name && m.ID != pinned.ID {
			return ""
		}
	}
	return pinned.Name
}

func formatRequirement(r state.Requirement) string {
	return r.Name + ":" + strings.Join(r.Values, " or "+r.Name+":")
}

func formatRequirements(required []state.Requirement) string {
	var parts []string
	for _, r := range required {
		parts = append(parts, formatRequirement(r))
	}
	return strings.Join(parts, " and ")
}
