package state

import (
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

var onceStatuses = []state.OnceStatus{state.OnceRunning, state.OnceSucceeded, state.OnceFailed, state.OnceUnknown,
	state.OnceRefused, state.OnceUndone, state.OnceForgotten, state.OnceClosed, state.OnceErased, onceStatusHeld}

// OnceKeys serves a page of the keys of a workspace.
func OnceKeys(s *base.Service, w http.ResponseWriter, r *http.Request, q *apitype.OnceKeysQuery) (*apitype.OnceKeys, error) {
	status := state.OnceStatus(q.Status)
	if status != "" && !slices.Contains(onceStatuses, status) {
		return nil, base.Invalid("status", "invalid", strconv.Quote(q.Status)+" is not the status of a key: use running, succeeded, failed, unknown, refused, undone, forgotten, closed, erased or held")
	}
	snap, err := s.ReadWorkspace(w, r, q.WorkspaceID)
	if err != nil {
		return nil, err
	}
	if status == onceStatusHeld {
		return heldOnceKeys(snap.View, q), nil
	}
	doc, count := &apitype.OnceKeys{Keys: []apitype.OnceKey{}}, 0
	for k := range selectOnceKeys(snap.View, q) {
		if status != "" && k.Status != status {
			continue
		}
		if count++; count <= int(q.Limit) {
			doc.Keys = append(doc.Keys, newOnceKeyDoc(snap.View, k))
			continue
		}
		if doc.Next = doc.Keys[len(doc.Keys)-1].Key; q.After != "" {
			break // counting on every page would take quadratic time
		}
		doc.Total = count
	}
	return doc, nil
}

// selectOnceKeys walks the keys that a query selects by prefix, cursor and run, in order.
func selectOnceKeys(v *state.View, q *apitype.OnceKeysQuery) iter.Seq[*state.OnceKey] {
	if q.RunID == "" {
		return v.OnceKeys(q.WorkspaceID, q.Prefix, q.After)
	}
	keys := slices.SortedFunc(v.OnceKeysByRun(q.RunID), func(a, b *state.OnceKey) int { return strings.Compare(a.Key, b.Key) })
	return slices.Values(slices.DeleteFunc(keys, func(k *state.OnceKey) bool {
		return k.Workspace != q.WorkspaceID || !strings.HasPrefix(k.Key, q.Prefix) || k.Key <= q.After
	}))
}

// OnceKey serves one key.
func OnceKey(s *base.Service, w http.ResponseWriter, r *http.Request, q *apitype.OnceKeyQuery) (*apitype.OnceKey, error) {
	snap, err := s.ReadWorkspace(w, r, q.WorkspaceID)
	if err != nil {
		return nil, err
	}
	k := snap.View.OnceKey(q.WorkspaceID, q.Key)
	if k == nil {
		if held := heldOnceKey(snap.View, q.WorkspaceID, q.Key); held != nil {
			return held, nil
		}
		return nil, once.OnceKeyNotFound(q.Key)
	}
	return new(newOnceKeyDoc(snap.View, k)), nil
}

func newOnceKeyDoc(v *state.View, k *state.OnceKey) apitype.OnceKey {
	doc := apitype.OnceKey{Key: k.Key, Status: string(k.Status), Target: k.Target, ChangedAt: k.UsedAt,
		WindowEndsAt: k.WindowEnd(), Generation: k.Generation(), IdempotencyKey: query.OnceIdempotencyKey(k)}
	if k.Execution != "" {
		doc.StepID = k.Owner().StepID().String()
	}
	if k.Status != state.OnceRunning {
		doc.ExpiresAt = once.OnceKeyExpiry(v, k)
	}
	if k.Value != nil {
		doc.Result = preview.Arguments([]state.Value{*k.Value})
	}
	return doc
}

// OnceSampleSize is the length of apitype.OnceSummary.Sample.
const OnceSampleSize = 10

// OnceSummary serves the preview for ForgetOnceKeys and SetOnceLifetime.
func OnceSummary(s *base.Service, w http.ResponseWriter, r *http.Request, q *apitype.OnceSummaryQuery) (*apitype.OnceSummary, error) {
	snap, err := s.ReadWorkspace(w, r, q.WorkspaceID)
	if err != nil {
		return nil, err
	}
	v := snap.View
	now := max(v.Time(), time.Now().UnixMilli()) // log time stands still in an idle mesh
	doc := &apitype.OnceSummary{
		Sample:     []apitype.OnceKey{},
		Before:     min(now-q.OlderThanMS, v.Time()) + 1,
		LifetimeMS: once.OnceLifetime(v, q.WorkspaceID),
	}
	doc.Templates = onceTemplates(v, q.WorkspaceID)
	for k := range v.OnceKeys(q.WorkspaceID, q.Prefix, "") {
		switch {
		case once.IsForgettable(k, doc.Before):
			if doc.Count++; doc.Count <= OnceSampleSize {
				doc.Sample = append(doc.Sample, newOnceKeyDoc(v, k))
			}
		case k.UsedAt >= doc.Before, k.IsOpen():
		case k.IsUnresolved():
			doc.Unknown++
		default:
			doc.Running++
		}
	}
	return doc, nil
}

// onceTemplates returns the distinct once= options that the sessions of a workspace declare.
func onceTemplates(v *state.View, workspace string) (templates []string) {
	for session := range v.SessionsByWorkspace(workspace) {
		if session.State == state.SessionLost {
			continue
		}
		for _, t := range session.Targets {
			if t.Once != "" {
				templates = append(templates, t.Once)
			}
		}
	}
	slices.Sort(templates)
	return slices.Compact(templates)
}

// How many keys one log entry and one HTTP request forget.
const (
	forgetBatchSize = 1000
	ForgetPageSize  = 10_000
)

// ForgetOnceKeys selects the keys on this node, so that no decision has to scan them.
func ForgetOnceKeys(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.ForgetOnceKeysRequest) (*apitype.ForgottenOnceKeys, error) {
	snap, err := s.ReadWorkspace(w, r, req.WorkspaceID)
	if err != nil {
		return nil, err
	}
	doc, before := &apitype.ForgottenOnceKeys{}, min(req.Before, snap.View.Time()+1)
	record := base.RequestAuditRecord(r)
	record.AddSubject("prefix", req.Prefix)
	record.AddSubject("before", time.UnixMilli(before).UTC().Format(time.RFC3339))
	defer func() { record.AddSubject("count", strconv.Itoa(doc.Count)) }()
	var keys []string
	for k := range snap.View.OnceKeys(req.WorkspaceID, req.Prefix, req.After) {
		if !once.IsForgettable(k, before) {
			continue
		}
		if keys = append(keys, k.Key); len(keys) == ForgetPageSize {
			doc.Next = k.Key
			break
		}
	}
	for batch := range slices.Chunk(keys, forgetBatchSize) {
		forget := &once.ForgetOnceKeys{Workspace: req.WorkspaceID, Keys: batch, Before: before}
		reply, err := s.DecideAsCaller(w, r, forget)
		if err != nil {
			return nil, err
		}
		doc.Count += reply.Deletion.Count
	}
	return doc, s.WaitApplied(r.Context(), w)
}

func SetOnceLifetime(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.SetOnceLifetimeRequest) error {
	if _, err := s.ReadWorkspace(w, r, req.WorkspaceID); err != nil {
		return err
	}
	if err := once.CheckOnceLifetime(req.LifetimeMS); err != nil {
		return err
	}
	base.RequestAuditRecord(r).AddSubject("lifetimeMs", strconv.FormatInt(req.LifetimeMS, 10))
	name := state.ScopedName(state.SettingOnceLifetime, req.WorkspaceID, "")
	if _, err := s.DecideAsCaller(w, r, &settings.PutSetting{Name: name, Value: req.LifetimeMS}); err != nil {
		return err
	}
	return s.WaitApplied(r.Context(), w)
}
