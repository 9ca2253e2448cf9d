package state

import (
	"fmt"
	"math"
)

// Table identifies a table in entries and snapshots. The numbers are permanent: append new ones,
// and never reuse one. A table that is no longer used keeps its line here.
type Table uint8

// The tables.
const (
	TableMeta            Table = 1
	TableSettings        Table = 2
	TableWorkspaces      Table = 3
	TableSessions        Table = 4
	TableRuns            Table = 5
	TableSteps           Table = 6
	TableExecutions      Table = 7
	TableDependencies    Table = 8
	TableGroups          Table = 9
	TableRequests        Table = 10
	TableSweeps          Table = 11
	TableMembers         Table = 12
	TableHits            Table = 13
	TableWorkflows       Table = 14
	TableInputs          Table = 15
	TableWaits           Table = 16
	TablePacks           Table = 17
	TableCachedValues    Table = 18
	TableTallies         Table = 19
	TableAssets          Table = 20
	TablePersistedAssets Table = 21
	TableSecrets         Table = 22
	TableTokens          Table = 23
	TableJoinTokens      Table = 24
	TableAlerts          Table = 25
	TableNotifications   Table = 26
	TableSchedules       Table = 27
	TableReleases        Table = 28
	TableIssuers         Table = 29
	TableLimits          Table = 30
	TableHolds           Table = 31
	TableTargetHistories Table = 32
	TableDeployments     Table = 33
	TableRecentStarts    Table = 34
	TableGates           Table = 35
	TableCheckpoints     Table = 36
	TableStreams         Table = 37
	TableChunks          Table = 38
	TableDrains          Table = 39
	TableTriggers        Table = 40
	TableTriggerEvents   Table = 41
	TableCalendars       Table = 44
	TableWebhooks        Table = 46
	TableDeskRuns        Table = 48
	TableHistory         Table = 50
	TableVariables       Table = 51
	TableVariableLocks   Table = 52
	TableVariableReads   Table = 53
	TableEvents          Table = 54
	TableEventCounters   Table = 55
	TableEventWaiters    Table = 56
	TableSentEvents      Table = 57
	TableVariableCounts  Table = 58
	TableConnections     Table = 59
	TableKeptLimits      Table = 60
	TableEnvVersions     Table = 61
	TableOnceKeys        Table = 62
	TablePools           Table = 63
	TableLaunches        Table = 64
	TablePoolUsage       Table = 65
	TableOldVersions     Table = 66
	TableOnceReleases    Table = 70
	TableCodeMoves       Table = 71
	TablePeriods         Table = 72
	TableSeries          Table = 73
	TableReplacements    Table = 74
)

// spec describes one table: its number, its name, a constructor for an empty row, and its secondary
// indexes. The primary index is called "id".
type spec struct {
	number  Table
	name    string
	newRow  func() Row
	indexes []index
	// firstTree is the number of the table's first tree, which is the "id" index. The trees of the
	// secondary indexes follow.
	firstTree int
}

// index is a secondary index of a table. key returns a row's key in it; ok is false if the row is
// not in the index. A key ends with the row's primary key unless it is already unique.
type index struct {
	name string
	key  func(Row) (key string, ok bool)
}

func newIndex[T Row](name string, key func(T) (string, bool)) index {
	return index{name, func(r Row) (string, bool) { return key(r.(T)) }}
}

// aliasKey returns the key of a row in an index that contains only rows with an alias. Most rows
// have none, and then no key is built.
func aliasKey(alias string, row Row, parts ...string) (string, bool) {
	if alias == "" {
		return "", false
	}
	return join(parts...) + row.key(), true
}

// specs describes all tables.
var specs = []spec{
	{TableMeta, "meta", func() Row { return &Meta{} }, nil, 0},
	{TableSettings, "settings", func() Row { return &Setting{} }, nil, 0},
	{TableWorkspaces, "workspaces", func() Row { return &Workspace{} }, []index{
		newIndex("name", func(w *Workspace) (string, bool) { return join(w.Project, w.Name, w.ID), w.Live() }),
		newIndex("project", func(w *Workspace) (string, bool) { return join(w.Project, w.ID), true }),
		newIndex("base", func(w *Workspace) (string, bool) { return join(w.Base, w.ID), w.Base != "" && w.Live() }),
	}, 0},
	{TableSessions, "sessions", func() Row { return &Session{} }, []index{
		newIndex("node", func(s *Session) (string, bool) { return join(s.Node, s.ID), true }),
		newIndex("workspace", func(s *Session) (string, bool) { return join(s.Workspace, s.ID), true }),
	}, 0},
	{TableRuns, "runs", func() Row { return &Run{} }, []index{
		newIndex("created", func(r *Run) (string, bool) { return join(r.Workspace) + be8(r.CreatedAt) + r.ID, true }),
		newIndex("target", func(r *Run) (string, bool) {
			return join(r.Workspace, r.Module, r.Target) + be8(r.CreatedAt) + r.ID, true
		}),
		newIndex("caller", (*Run).callerKey),
	}, 0},
	{TableSteps, "steps", func() Row { return &Step{} }, []index{
		newIndex("cause", func(s *Step) (string, bool) { return join(s.Parent) + be8(s.Request), s.Parent != "" }),
		newIndex("alias", func(s *Step) (string, bool) { return aliasKey(s.Alias, s, s.Run, s.Alias) }),
		newIndex("aliased", func(s *Step) (string, bool) { return aliasKey(s.Alias, s, s.Run, s.MemoKey) }),
		newIndex("call", (*Step).callKey),
	}, 0},
	{TableExecutions, "executions", func() Row { return &Execution{} }, []index{
		newIndex("queue", func(e *Execution) (string, bool) { return e.queueKey(), e.Queued() }),
		newIndex("due", func(e *Execution) (string, bool) {
			return be8(e.ExecuteAfter) + e.key(), e.Result == nil && e.Session == "" && !e.Due
		}),
		newIndex("session", func(e *Execution) (string, bool) {
			return join(e.Session) + e.key(), e.Session != "" && (e.Result == nil || e.Lease > 0)
		}),
		newIndex("memo", func(e *Execution) (string, bool) { return e.memoKey(), e.memoizable() || e.failed() }),
		newIndex("linked", func(e *Execution) (string, bool) {
			if e.Result == nil || e.Result.Link == "" {
				return "", false
			}
			return join(e.Result.Link) + e.key(), true
		}),
		newIndex("defer", func(e *Execution) (string, bool) {
			return join(e.Workspace, e.Module, e.Target, e.DeferKey) + e.key(), e.DeferKey != "" && e.Result == nil && e.Session == ""
		}),
		newIndex("cache", func(e *Execution) (string, bool) {
			return join(e.Workspace, e.CacheKey) + be8(e.CreatedAt) + e.key(), e.CacheKey != "" && (e.Result == nil || e.Result.Type == ResultValue)
		}),
		newIndex("open", func(e *Execution) (string, bool) { return join(e.Workspace) + e.key(), e.Result == nil }),
		newIndex("ended", func(e *Execution) (string, bool) { return be8(e.CompletedAt) + e.key(), e.Step == 1 && e.Result != nil }),
		newIndex("sent", (*Execution).sentKey),
		newIndex("cleanup", (*Execution).cleanupKey),
		newIndex("unrequested", (*Execution).unrequestedKey),
		newIndex("once", (*Execution).onceKey),
		newIndex("unrepeatable", (*Execution).unrepeatableKey),
		newIndex("resumption", (*Execution).resumptionKey),
		newIndex("celery_queue", (*Execution).celeryQueueKey),
		newIndex("retrying", (*Execution).retryingKey),
		newIndex("retried", (*Execution).retriedKey),
		newIndex("tenant", (*Execution).tenantKey),
		newIndex("inline", (*Execution).inlineKey),
		newIndex("expiry", (*Execution).expiryKey),
	}, 0},
	{TableDependencies, "dependencies", func() Row { return &Dependency{} }, []index{
		newIndex("input", func(d *Dependency) (string, bool) {
			_, ok := ParseInputID(d.On)
			return join(d.On) + d.key(), ok
		}),
	}, 0},
	{TableGroups, "groups", func() Row { return &Group{} }, nil, 0},
	{TableRequests, "requests", func() Row { return &Request{} }, []index{
		newIndex("expiry", func(r *Request) (string, bool) { return be8(r.ExpiresAt) + r.key(), true }),
	}, 0},
	{TableSweeps, "sweeps", func() Row { return &Sweep{} }, nil, 0},
	{TableMembers, "members", func() Row { return &Member{} }, nil, 0},
	{TableHits, "hits", func() Row { return &Hit{} }, []index{
		newIndex("execution", func(h *Hit) (string, bool) { return join(h.Execution) + h.key(), h.Execution != "" }),
	}, 0},
	{TableWorkflows, "workflows", func() Row { return &Workflow{} }, nil, 0},
	{TableInputs, "inputs", func() Row { return &Input{} }, []index{
		newIndex("cause", func(i *Input) (string, bool) { return join(i.Execution) + be8(i.Request), true }),
		newIndex("key", func(i *Input) (string, bool) { return join(i.Run, i.Workspace, i.Key) + i.key(), i.Key != "" }),
		newIndex("alias", func(i *Input) (string, bool) { return aliasKey(i.Alias, i, i.Run, i.Workspace, i.Alias) }),
		newIndex("open", func(i *Input) (string, bool) {
			return join(i.Workspace) + be8(i.CreatedAt) + i.key(), i.Response == nil && i.Event == nil
		}),
		newIndex("event", func(i *Input) (string, bool) {
			return eventWaitKey(i, func(w *EventWait) string { return join(i.Workspace, w.Key) + be8(w.Position) })
		}),
		newIndex("waiter", func(i *Input) (string, bool) {
			return eventWaitKey(i, func(w *EventWait) string { return join(i.Run, i.Workspace) + be4(w.Step) })
		}),
		newIndex("unconsumed", func(i *Input) (string, bool) {
			if !i.HasUnconsumedEvent() {
				return "", false
			}
			return join(i.Run, i.Workspace) + be4(i.Event.Step) + i.key(), true
		}),
		newIndex("deadline", func(i *Input) (string, bool) {
			key, open := eventWaitKey(i, func(w *EventWait) string { return be8(w.Deadline) })
			return key, open && i.Event.Deadline != 0
		}),
	}, 0},
	{TableWaits, "waits", func() Row { return &Wait{} }, []index{
		newIndex("on", func(w *Wait) (string, bool) { return join(w.Kind, w.On) + w.key(), true }),
	}, 0},
	{TablePacks, "packs", func() Row { return &Pack{} }, []index{
		newIndex("last", func(p *Pack) (string, bool) { return join(p.Workspace) + be8(p.Last) + p.ID, true }),
	}, 0},
	{TableCachedValues, "kept", func() Row { return &CachedValue{} }, []index{
		newIndex("age", func(k *CachedValue) (string, bool) { return be8(k.CreatedAt) + k.key(), true }),
	}, 0},
	{TableTallies, "tallies", func() Row { return &Tally{} }, nil, 0},
	{TableAssets, "assets", func() Row { return &Asset{} }, nil, 0},
	{TablePersistedAssets, "persisted", func() Row { return &PersistedAsset{} }, nil, 0},
	{TableSecrets, "secrets", func() Row { return &Secret{} }, nil, 0},
	{TableTokens, "tokens", func() Row { return &Token{} }, []index{
		newIndex("hash", func(t *Token) (string, bool) { return t.Hash, true }),
	}, 0},
	{TableJoinTokens, "join_tokens", func() Row { return &JoinToken{} }, nil, 0},
	{TableAlerts, "alerts", func() Row { return &Alert{} }, nil, 0},
	{TableNotifications, "notices", func() Row { return &Notification{} }, nil, 0},
	{TableSchedules, "schedules", func() Row { return &Schedule{} }, []index{
		newIndex("due", func(s *Schedule) (string, bool) {
			return be8(s.Due+s.Delay()) + s.key(), s.Active() && s.Due > 0 && len(s.Waiting) < MaxWaiting
		}),
		newIndex("waiting", func(s *Schedule) (string, bool) { return s.key(), s.isWaiting() }),
	}, 0},
	{TableReleases, "releases", func() Row { return &Release{} }, nil, 0},
	{TableIssuers, "issuers", func() Row { return &Issuer{} }, nil, 0},
	{TableLimits, "limits", func() Row { return &Limit{} }, nil, 0},
	{TableHolds, "holds", func() Row { return &Hold{} }, nil, 0},
	{TableTargetHistories, "served", func() Row { return &TargetHistory{} }, nil, 0},
	{TableDeployments, "deployments", func() Row { return &Deployment{} }, nil, 0},
	{TableRecentStarts, "starts", func() Row { return &RecentStarts{} }, []index{
		newIndex("until", func(s *RecentStarts) (string, bool) { return be8(s.Until) + s.key(), true }),
	}, 0},
	{TableGates, "gates", func() Row { return &Gate{} }, []index{
		newIndex("opens", func(g *Gate) (string, bool) { return g.opensKey(), true }),
	}, 0},
	{TableCheckpoints, "checkpoints", func() Row { return &Checkpoint{} }, nil, 0},
	{TableStreams, "streams", func() Row { return &Stream{} }, nil, 0},
	{TableChunks, "chunks", func() Row { return &Chunk{} }, []index{
		newIndex("full", func(c *Chunk) (string, bool) { return c.key(), c.Part > 0 && c.Part%ChunksPerMerge == 0 }),
	}, 0},
	{TableDrains, "drains", func() Row { return &Drain{} }, nil, 0},
	{TableTriggers, "triggers", func() Row { return &Trigger{} }, []index{
		newIndex("pending", func(t *Trigger) (string, bool) { return t.key(), t.hasPendingWork() }),
		newIndex("completion", func(t *Trigger) (string, bool) { return t.key(), t.followsRuns() }),
	}, 0},
	{TableTriggerEvents, "arrivals", func() Row { return &TriggerEvent{} }, []index{
		newIndex("result", func(e *TriggerEvent) (string, bool) {
			if e.ResultOf == "" {
				return "", false
			}
			return join(ExtractRunID(e.ResultOf)) + e.key(), true
		}),
	}, 0},
	{TableCalendars, "calendars", func() Row { return &Calendar{} }, nil, 0},
	{TableWebhooks, "webhooks", func() Row { return &Webhook{} }, []index{
		newIndex("url_id", func(h *Webhook) (string, bool) { return h.ID, true }),
	}, 0},
	{TableDeskRuns, "desk_runs", func() Row { return &DeskRun{} }, []index{
		newIndex("created", func(r *DeskRun) (string, bool) { return be8(r.CreatedAt) + r.key(), true }),
		newIndex("needs_email", func(r *DeskRun) (string, bool) { return r.key(), r.NeedsEmail() }),
	}, 0},
	{TableHistory, "history", func() Row { return &ObservationBatch{} }, nil, 0},
	{TableVariables, "variables", func() Row { return &Variable{} }, []index{
		newIndex("deleted", func(x *Variable) (string, bool) { return be8(x.SetAt) + x.key(), x.Value == nil }),
	}, 0},
	{TableVariableLocks, "variable_locks", func() Row { return &VariableLock{} }, []index{
		newIndex("queue", func(l *VariableLock) (string, bool) { return join(l.Workspace, l.Name) + be8(l.Ticket), l.Ticket > 0 }),
		newIndex("handle", func(l *VariableLock) (string, bool) { return join(l.Run, l.Handle), l.Ticket > 0 }),
	}, 0},
	{TableVariableReads, "variable_reads", func() Row { return &VariableRead{} }, nil, 0},
	{TableEvents, "events", func() Row { return &Event{} }, []index{
		newIndex("key", func(e *Event) (string, bool) { return join(e.Workspace, e.Key) + be8(e.Number), true }),
		newIndex("expiry", func(e *Event) (string, bool) { return be8(e.ExpiresAt) + e.key(), true }),
	}, 0},
	{TableEventCounters, "event_counters", func() Row { return &EventCounters{} }, nil, 0},
	{TableEventWaiters, "event_waiters", func() Row { return &EventWaiter{} }, nil, 0},
	{TableSentEvents, "sent_events", func() Row { return &SentEvent{} }, []index{
		newIndex("cause", func(s *SentEvent) (string, bool) { return join(s.Execution) + be8(s.Request), true }),
	}, 0},
	{TableVariableCounts, "variable_counts", func() Row { return &VariableCount{} }, nil, 0},
	{TableConnections, "connections", func() Row { return &Connection{} }, []index{
		newIndex("expiry", func(c *Connection) (string, bool) { return be8(c.ExpiresAt) + c.Run, true }),
	}, 0},
	{TableKeptLimits, "kept_limits", func() Row { return &KeptLimit{} }, nil, 0},
	{TableEnvVersions, "env_versions", func() Row { return &EnvVersion{} }, nil, 0},
	{TableOnceKeys, "once_keys", func() Row { return &OnceKey{} }, []index{
		newIndex("owner", (*OnceKey).ownerKey),
		newIndex("expiry", (*OnceKey).expiryKey),
		newIndex("event", (*OnceKey).eventKey),
		newIndex("undoer", (*OnceKey).undoerKey),
		newIndex("window", (*OnceKey).windowKey),
	}, 0},
	{TablePools, "pools", func() Row { return &Pool{} }, []index{
		newIndex("lease", func(p *Pool) (string, bool) { return be8(p.RenewedAt) + p.key(), p.Launcher != "" }),
	}, 0},
	{TableLaunches, "launches", func() Row { return &Launch{} }, []index{
		newIndex("live", func(l *Launch) (string, bool) { return l.key(), l.Outcome == "" }),
		newIndex("ended", func(l *Launch) (string, bool) {
			return join(l.Workspace, l.Pool) + be8(l.EndedAt) + be8(int64(l.Number)), l.Outcome != ""
		}),
		newIndex("token", func(l *Launch) (string, bool) { return l.Token, true }),
		newIndex("node", func(l *Launch) (string, bool) { return join(l.Node) + l.key(), l.Node != "" && l.Outcome == "" }),
	}, 0},
	{TablePoolUsage, "pool_usage", func() Row { return &PoolUsage{} }, []index{
		newIndex("hour", func(u *PoolUsage) (string, bool) { return be8(u.Hour) + u.key(), true }),
	}, 0},
	{TableOldVersions, "old_versions", func() Row { return &OldVersion{} }, []index{newIndex("code", (*OldVersion).codeKey)}, 0},
	{TableOnceReleases, "once_releases", func() Row { return &OnceRelease{} }, nil, 0},
	{TableCodeMoves, "code_moves", func() Row { return &CodeMove{} }, nil, 0},
	{TablePeriods, "periods", func() Row { return &Period{} }, []index{
		newIndex("unmatched", func(p *Period) (string, bool) { return p.key(), p.isUnmatched() }),
	}, 0},
	{TableSeries, "series", func() Row { return &Series{} }, nil, 0},
	{TableReplacements, "replacements", func() Row { return &Replacement{} }, nil, 0},
}

// maxIndexes is the maximum number of indexes of a table, including "id".
const maxIndexes = 22

// tables holds specs by table number. trees is the total number of indexes.
type tables struct {
	byNumber [math.MaxUint8 + 1]*spec // nil for an unknown table
	trees    int
}

func newTables() tables {
	var t tables
	for _, s := range specs {
		if s.firstTree = t.trees; len(s.indexes) >= maxIndexes {
			panic(fmt.Sprintf("table %s has too many indexes", s.name)) // a bug, which every test would hit
		}
		t.byNumber[s.number] = &s
		t.trees += 1 + len(s.indexes)
	}
	return t
}

// tableRegistry is built once from specs and is then read-only.
var tableRegistry = newTables()

// tree returns the number of the tree of an index. "id" is the primary index.
func (t Table) tree(index string) int {
	s := tableRegistry.byNumber[t]
	if index == "id" {
		return s.firstTree
	}
	for i, ix := range s.indexes {
		if ix.name == index {
			return s.firstTree + 1 + i
		}
	}
	panic(fmt.Sprintf("table %v has no index %q", t, index)) // a bug, never caused by data
}

// String returns the table's name.
func (t Table) String() string {
	if s := tableRegistry.byNumber[t]; s != nil {
		return s.name
	}
	return fmt.Sprintf("table %d", uint8(t))
}
