package simulation

import (
	"os"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/mutation"
)

// TestSimDetectsMutations checks that the simulated meshes catch the injected bugs.
func TestSimDetectsMutations(t *testing.T) { mutationSuite.CheckCaught(t) }

// TestMutationsNamePassingTests runs the tests that catch the bugs, without the bugs.
func TestMutationsNamePassingTests(t *testing.T) { mutationSuite.CheckPass(t) }

// TestMutationsMatchSource fails when a mutation no longer matches the source code.
func TestMutationsMatchSource(t *testing.T) { mutationSuite.CheckSource(t) }

func TestMutationsCompile(t *testing.T) {
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("takes seconds: set COFLUX_SLOW=1")
	}
	mutationSuite.CheckTypes(t)
}

var mutationSuite = mutation.Suite{
	Packages: []string{"./node/testkit/simulation", "./node/agent", "./node/leader", "./node/storage/blob/maintenance"},
	Env:      []string{"COFLUX_SIM_SEED=", "COFLUX_SIM_SEEDS=60"},
	Bugs:     mutations,
}

// mutations are the injected bugs, each with the tests that must catch it.
var mutations = []mutation.Bug{
	{"renewals are acknowledged without a majority", "SimDeposedLeaderExtendsNoLease", "node/leader/serve.go", "if l.confirmLease(ctx) == nil && l.Agents", "if l.Agents"},
	{"a new leader counts leases from time zero", "SimNemesis|SimFrozenLeader", "node/leader/agents_leases.go", "at = a.started", "at = 0"},
	{"a leader counts its own stall", "StallIsNotSilence", "node/leader/leases.go", "\tl.Agents.discountStall()\n", ""},
	{"a claimed attempt is abandoned during its pause", "SimClaimOutlasts", "node/leader/leases.go",
		"query.AbandonAfter(view, s, e)", "query.LeaseOf(s, e)"},
	{"a result ends with its session", "SimLateResultContinues", "node/agent/execution_report.go",
		"q.lasting = r", "_ = r"},
	{"a late result is refused", "SimLateResultContradicts", "scheduler/executions/results.go",
		"isLate, err := r.acceptLate(d); isLate", "isLate, err := false, error(nil); isLate"},
	{"an unclaimed call fails with its node", "SimUnclaimed", "scheduler/core/results.go",
		"return d.replaceUnclaimed(e, result), 0", "return nil, 0"},
	{"calls are sent without a ping", "SimUnsentCalls", "node/leader/agents_ping.go",
		"return isWorthReturning(view, e)", "return isWorthReturning(view, e) && false"},
	{"leases expire early on the leader", "SimFrozenAgent", "node/leader/agents_leases.go",
		"-at, 0), contacted", "-at, 0) * 2, contacted"},
	{"leases expire late on the agent", "SimFrozenAgent", "node/agent/lease.go", "return lease / 10 * 7", "return lease / 10 * 14"},
	{"leases count from the response time", "LeaseCountsFromSendTime|SimLeaseCountsFromSendTime", "node/agent/lease.go", "a.confirmLocked(sentAt)", "a.confirmLocked(sentAt - sentAt + a.Clock())"},
	{"the supervisor is not notified of lease renewals", "SimFrozenAgent", "node/agent/lease.go", "sent, sent\n\t\ta.Runner.AliveUntil(int64(a.lease.shortExpiry()))", "sent, sent"},
	{"the agent does not fence itself", "SimAgentFences", "node/agent/lease.go", "until > 0 && now >= until {", "false && now >= until {"},
	{"an agent with running executions does not check its leases", "SimAgentFences", "node/agent/lease.go", "len(a.executions)+len(a.requests) > 0", "len(a.requests) > 0"},
	{"a fenced runner is treated as broken", "SimLeaseRenewed", "node/agent/execution.go", "\t\t\te.a.runnerFenced() // nothing was started\n\t\t\tcontinue\n", ""},
	{"a lost session waits for its killed executions", "SimFrozenAgent", "node/agent/lease.go", "		a.removeIfDoneLocked(e)\n", ""},
	{"a refused attempt resumes", "SimCancelledAttempt", "node/agent/pause.go", "\te.lease.extend(reply)\n", "\treply.Err = nil\n"},
	{"paused attempts never resume", "SimOutage", "node/agent/lease.go", "\t\ta.confirmPaused()\n", ""},
	{"lease= only pauses", "SimExplicitLease", "node/leader/agents_events.go", "s.Lease == 0", "true"},
	{"a hung stream is kept", "SimHungStream", "node/agent/lease.go", "stalled = stalled || now-sentAt >= limit", "_, _ = sentAt, limit"},
	{"stale terms are accepted", "AgentRefuses", "node/agent/agent.go", "if w.Term < a.term {", "if false {"},
	{"requests are not resent after a reconnect", "SimNemesis", "node/agent/agent.go", "\ta.resendRequestsLocked()\n", ""},
	{"waits are not resent after a reconnect", "SimNemesis", "node/agent/agent.go", "\t\te.waits.resendSelectsLocked()\n", "		_ = e\n"},
	{"declarations made during the handshake are lost", "AgentDeclares", "node/agent/agent.go", "if !wasFresh || a.targetsChanged || ", "if !wasFresh || "},
	{"assignments of finished executions are not deduplicated", "SimKnown", "node/agent/execution.go", " || a.recentlyEnded.Has(w.Execution)", ""},
	{"assignments of running executions are not deduplicated", "SimKnown", "node/agent/execution.go", "a.executions[w.Execution] != nil || ", ""},
	{"work is placed on disconnected agents", "SimPlaces", "node/leader/agents.go", "\treturn soft\n}",
		"\tfor s := range a.l.Store.View().Sessions() {\n\t\tif _, ok := soft.Sessions[s.ID]; !ok {\n\t\t\tsoft.Sessions[s.ID] = query.SoftSession{Serves: servedClasses(s)}\n\t\t}\n\t}\n\treturn soft\n}",
	},
	{"prefetched executions ignore a pause", "SimPrefetchPause", "node/leader/prefetch.go", "a.prefetchFrom = now + prefetchWindow", "_ = now"},
	{"a new leader sends all prefetched executions at once", "SimPrefetchFaults", "node/leader/prefetch.go", "surplus[id] = true", "_ = id"},
	{"lost assignments are not resent", "SimFrozenLeaderHolds|SimNemesis", "node/leader/agents.go", "if !known[name] {", "if false {"},
	{"stale executions on an agent are not aborted", "SimCancel", "node/leader/agents.go", "		s.Send(abortFrame(view, name))\n", ""},
	{"processes that may be alive are not counted", "SimAttempts", "node/leader/agents.go", "return k == nil || k.held[execution] != nil", "return k == nil && false"},
	{"blocked callers keep their slots", "SimFifty", "node/leader/agents.go", "			e.blocked = true\n			k.soft.Count(e.sharing, -1, 0)", "			e.blocked = false"},
	{"completed waits wake later waits", "SimCompletedWaitsHoldNoSlot", "node/leader/agents.go", "\ta.removeWaitLocked(w, e)\n\tif e.blocked && len(e.waits) == 0 {", "	if e.blocked {"},
	{"freed slots do not wake the scheduler", "SimFreedSlot", "node/leader/leader.go", "	l.kicked = true\n", ""},
	{"a refused proposal ends the leadership", "SimLeaderSurvivesTransientErrors", "node/leader/leader.go", "			if !l.resume() {\n				return\n			}", "			<-l.ctx.Done()\n			return"},
	{"a failed first request ends the leadership", "SimLeaderSurvivesTransientErrors", "node/leader/coordinator.go", "if !clock.Sleep(ctx, retryDelay) {", "if true || !clock.Sleep(ctx, retryDelay) {"},
	{"waiters on an attempt are not notified of the last attempt's result", "SimRetry", "node/leader/agents_events.go", "\t\tnotified := a.resolveLocked(outcome)\n", "\t\tvar notified map[string]bool\n\t\tif e.Result == last.Result {\n\t\t\tnotified = a.resolveLocked(outcome)\n\t\t}\n"},
	{"waiters on an input are not notified", "SimInputs", "node/leader/agents_events.go", "a.resolveLocked(&wire.Outcome{Execution: e.Input.String(), Response: in.Response, At: calls.ArrivedAt(in)})", "_ = in"},
	{"a wait for an input is not recorded", "SimInputs", "node/leader/agents.go", "\ta.l.kick()\n\ta.l.recordDependencies(session, q)", "	a.l.kick()"},
	{"a poll of an input is not recorded", "SimInputs", "node/leader/agents.go", "(isInput || !q.Poll)", "(isInput && !q.Poll || !q.Poll)"},
	{"any handle with a known outcome wins", "SimFirstFinalHandleWins", "node/agent/execution_select.go", "if winner < 0 || q.polling && winner > 0 {", "if winner < 0 {"},
	{"a wait's timeout restarts with each leader", "SimWaitTimeoutSurvivesLeaderChanges", "node/agent/execution_select.go", "\t\t\tq.polling = q.needsPoll()\n", "\t\t\tq.polling = q.needsPoll()\n\t\t\tif q.timer != nil {\n\t\t\t\tq.timer.Reset(q.request.Timeout.Duration())\n\t\t\t}\n"},
	{"waits for multiple handles do not block", "SimSuspendingWaits", "node/agent/execution_select.go",
		"case !q.nonBlocking():", "case q.waits == nil:"},
	{"the handles that end a suspension are dropped", "SimSuspendingWaits", "node/agent/execution_select.go", "		r.Handles = append(", "		_ = append("},
	{"a suspension's delay is ignored", "SimSuspensionAcrossLeaderChanges", "node/agent/execution_suspend.go", "Delay: int64(req.Delay), ", ""},
	{"nodes drop unreferenced blobs", "NodesDropBlobsThatAreInStore", "node/storage/blob/maintenance/sync.go", "if referenced[key] && len(toCheck)", "if len(toCheck)"},
	{"nodes drop blobs that are missing from the store", "NodesDropBlobsThatAreInStore", "node/storage/blob/maintenance/sync.go", "case has:", "case has || err == nil:"},
	{"a store deletes blobs that logs may reference", "ArchiveHasReferencedBlobs", "node/storage/blob/maintenance/sync.go", "if complete {", "if _ = complete; true {"},
	{"reclaim ignores claims", "SimBlobInUse", "node/storage/blob/maintenance/reclaim.go", "\t\tkeep(key)\n", ""},
	{"reclaim ignores new rows", "SimBlobInUse", "node/storage/blob/maintenance/reclaim.go", "view, nodes, keep)", "view, nodes, func(string) {})"},
	{"reclaim ignores new leases", "SimBlobInUse", "node/storage/blob/lease.go", " && l.leases.written[key].Before(since)", ""},
	{"reclaim accepts a mark from before a restart", "MarkFromBeforeARestart", "node/storage/blob/lease.go", "mark.Process == l.leases.process && ", ""},
	{"reclaim forgets uploads at a restart", "SimBlobInUse", "node/storage/blob/uploadlog.go", "t.add(claimant{}, strings.Fields(string(content))...)", ""},
	{"another bucket's content is not checked", "StoresAreRead", "node/storage/blob/maintenance/sync.go", "blob.NewVerifyingReader(key, r)", "r"},
	{"an unreachable bucket is treated as empty", "StoresAreRead", "node/storage/blob/maintenance/buckets.go", "if len(failed) > 0 {", "if false {"},
	{"nodes without the store are ignored", "NodeWithoutStoreRefusesDrops", "node/storage/blob/maintenance/peers.go", "store != \"\" && store != j.Buckets.primaryLocation()", "store == j.Buckets.primaryLocation() && false"},
	{"blob leases of delayed requests are not renewed", "AgentRenewsBlobLeasesOfDelayedResult", "node/agent/requests.go", "a.Clock()-q.leasedAt > renewBlobsAfter", "false"},
	{"the supervisor is not notified of longer leases", "SimPartitionedForAMinute",
		"node/agent/execution_lease.go",
		"l.cfg.Runner.Extend(l.id, fenceAfter(lease)-fenceAfter(l.session.short))", "_ = lease"},
	{
		"a paused attempt keeps its locks",
		"SimReplacementMeetsNoLock",
		"pyexec/supervisor/leases.go",
		"return l.Extra + l.Extra/4",
		"return time.Hour",
	},
	{
		"locks outlast a long lease",
		"SimReplacementMeetsNoLock",
		"pyexec/supervisor/leases.go",
		"return l.Extra + l.Extra/4",
		"return l.Extra + l.Extra/2",
	},
	{
		"a long job with locks keeps its short lease",
		"SimLongJobWithLock",
		"node/agent/execution_lease.go",
		"max(atLeast, pyexec.LockLease)",
		"max(atLeast, 0*pyexec.LockLease)",
	},
	{"leaders are not fenced", "SimNodesJoinSoleVoter", "node/leader/leases.go", "return s != nil && s.Node == l.Self && l.Host.IsSoleVoter()", "return s != nil && s.Node == l.Self"},
	{"results do not survive a node restart", "SimResultSurvivesNodeRestart", "node/agent/requests.go", "now-q.leasedAt > persistAfter", "false"},
	{"a poll with stale state is accepted", "SimTriggers", "scheduler/triggers/triggerevents.go", "old.Version != r.Version || old.Waiting > 0,", "false,"},
	{"the state is not committed with the runs", "SimTriggers", "scheduler/triggers/triggerevents.go", "\t\tt.State = append(t.State, m)\n", ""},
	{"a renamed trigger loses its state", "SimTriggers", "scheduler/triggers/triggers_declare.go", "= from.State, from.LastPoll,", "= nil, from.LastPoll,"},
	{"a reused trigger name restores stale state", "SimTriggers", "scheduler/triggers/triggers_declare.go", `t.Source.Name == name && t.Successor == ""`, "t.Source.Name == name"},
	{"files of an unmounted share are removed from the trigger state", "SimTriggers", "node/storage/filescan/state.go", "m.stamps[id] = -now\n", "delete(m.stamps, id)\n"},
	{"content is not compared", "SimTriggers", "node/storage/filescan/filescan.go", "if r.version != versionHash(f) && (!known || r.processed.known()) {", "if false {"},
	{"a directory visibility check blocks placement", "SimTriggers", "node/leader/visibility.go", "\t\tdefault:\n\t\t\tv.bySession[session.ID] = query.DirectoryVisible", "\t\tdefault:\n\t\t\tv.bySession[session.ID] = query.DirectoryMissing"},
	{"deliveries are not recorded", "SimWebhooks", "scheduler/triggers/webhooks.go", `if r.Delivery != "" {`, "if false {"},
	{"the leader does not check for redeliveries", "SimWebhooks", "scheduler/triggers/webhooks.go", "RunForDelivery(&d.View, old, r.Delivery, d.Now)", `RunForDelivery(&d.View, old, "", d.Now)`},
	{"deliveries expire with their requests", "SimWebhooks", "scheduler/triggers/webhooks.go", "ExpiresAt: d.Now + DeliveryWindow", "ExpiresAt: d.Now + 10_000"},
	{"a refused delivery is acknowledged", "SimWebhooks", "scheduler/triggers/webhooks.go",
		"err != nil {\n\t\treturn DeliveryResponse{}, err\n\t}\n\tsubmit :=",
		"err != nil {\n\t\treturn DeliveryResponse{RunID: h.Run}, nil\n\t}\n\tsubmit :="},
	{"a forwarded delivery without an id runs twice", "SimWebhooks", "scheduler/triggers/webhooks.go", `run != "" || err != nil {`, `err != nil {`},
	{"a full stream is kept", "SimSlowAgent", "node/leader/serve.go", "\t\tcase <-conn.Done():\n\t\t\tcancel()\n", ""},
	{"a lost majority is reported as a refusal", "SimRefusals", "node/mesh/peers/outcome.go", "case unknown && err != nil:", "case false:"},
	{"a refused retry hides an attempt without a reply", "SimRefusals", "node/mesh/peers/outcome.go", "case unknown && reply.Err != nil:", "case false:"},
}
