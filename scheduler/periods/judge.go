package periods

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// CauseKind says what has outdated a period. The values are those of the API.
type CauseKind string

const (
	// CauseRefresh is a refresh of a cached call that the run has used.
	CauseRefresh CauseKind = "refresh"
	// CauseUpstream is a new success of a workflow that the run has called or followed.
	CauseUpstream CauseKind = "upstream"
	// CauseCode is a change of the workflow's code, or of the code that it refers to.
	CauseCode CauseKind = "code"
)

// Cause is a reason why a period is outdated. For CauseCode, it has only Kind.
type Cause struct {
	Kind CauseKind
	// Module, Target and Key identify the call or period that has other content now.
	Module, Target string
	Key            state.PeriodKey
	// Run has produced that content, at the log time At. For merged uses of a workflow, Key and Run are empty.
	Run string
	At  int64
}

// HasNewInputs reports whether more than the code has changed.
func HasNewInputs(causes []Cause) bool { return len(causes) > 0 && causes[0].Kind != CauseCode }

// IsTooOld reports whether the once= keys of a period's first run may have expired by a log time.
func IsTooOld(v *state.View, p *state.Period, now int64) bool {
	return now-cmp.Or(p.FirstStartedAt, p.StartedAt, p.EndedAt, p.Time) > once.OnceLifetime(v, p.Workspace)
}

// Judge decides whether the periods of a workspace are outdated. It is valid for one view of the state.
type Judge struct {
	view      *state.View
	workspace string
	// derived holds the records of runs whose periods the state lacks.
	derived    map[state.PeriodRef]*state.Period
	codeHashes map[uint64]string
	followed   map[uint64]bool
	// visiting has the wrappers that are being judged, which may have called each other.
	visiting map[*state.Period]bool
}

// NewJudge returns a judge of the periods in v.
func NewJudge(v *state.View, workspace string) *Judge {
	return &Judge{
		view: v, workspace: workspace,
		derived: map[state.PeriodRef]*state.Period{}, codeHashes: map[uint64]string{}, followed: map[uint64]bool{},
		visiting: map[*state.Period]bool{},
	}
}

// Period returns the record of a period, or nil.
func (j *Judge) Period(ref state.PeriodRef) *state.Period {
	if p := j.derived[ref]; p != nil {
		return p
	}
	return j.view.Period(j.workspace, ref)
}

// Causes returns what has changed since the latest run of a period. CauseCode comes last.
func (j *Judge) Causes(p *state.Period) (causes []Cause) {
	if p.Run == "" {
		return nil
	}
	target := p.Ref().Target
	if !j.IsWrapper(p) {
		for _, use := range p.Uses {
			if cause := j.causeOf(p, target, use); cause != nil {
				causes = append(causes, *cause)
			}
		}
	}
	if p.IsWrapper && !j.IsWrapper(p) && len(causes) == 0 {
		causes = j.newInputsOfCall(p)
	}
	causes = append(causes, j.restatedUpstreams(p)...)
	if current := j.codeHash(p, target); current != "" && p.CodeHash != "" && current != p.CodeHash {
		causes = append(causes, Cause{Kind: CauseCode})
	}
	return causes
}

func (j *Judge) causeOf(p *state.Period, target uint64, use state.Use) *Cause {
	if use.Kind == state.UseCachedPeriod {
		return nil
	}
	if use.Kind == state.UseCached {
		r := query.ReplacementOf(j.view, j.workspace, use, p.StartedAt, p.EndedAt)
		if r == nil {
			return nil
		}
		key := state.PeriodKey{Arguments: r.Arguments}
		return &Cause{Kind: CauseRefresh, Module: r.Module, Target: r.Target, Key: key, Run: r.Run, At: r.ChangedAt}
	}
	if use.ID == 0 {
		s := j.view.Series(j.workspace, use.Target)
		if s == nil || s.ChangedAt <= p.EndedAt {
			return nil
		}
		return &Cause{Kind: CauseUpstream, Module: s.Module, Target: s.Target, At: s.ChangedAt}
	}
	used := j.Period(use.Period())
	var at int64
	switch {
	case query.HasChangedFor(used, use, target, p.StartedAt):
		at = used.Change.At
	case used != nil && use.Kind == state.UseUpstream && ranDuringFailure(p, used):
		at = used.RecoveredAt
	default:
		return j.causeBehindWrapper(used)
	}
	return &Cause{
		Kind:   CauseUpstream,
		Module: used.Module,
		Target: used.Target,
		Key:    used.PeriodKey,
		Run:    used.Run,
		At:     at,
	}
}

// ranDuringFailure reports whether p may have read what a failed run of an upstream period had left, and
// that period has succeeded since.
func ranDuringFailure(p, upstream *state.Period) bool {
	if p.Idle != nil && upstream.FailingSince > p.Idle.From && upstream.RecoveredAt <= p.Idle.Until {
		return false
	}
	return p.EndedAt >= upstream.FailingSince && p.StartedAt < upstream.RecoveredAt
}

// causeBehindWrapper returns what has changed in the workflow that a wrapper calls, or nil. The wrapper
// has not run again for that, but its callers must. p may be nil, or no wrapper.
func (j *Judge) causeBehindWrapper(p *state.Period) *Cause {
	if p == nil || !j.IsWrapper(p) || j.visiting[p] {
		return nil
	}
	j.visiting[p] = true
	defer delete(j.visiting, p)
	for _, use := range p.Uses {
		if cause := j.causeOf(p, p.Ref().Target, use); cause != nil {
			return cause
		}
	}
	return nil
}

// newInputsOfCall returns what has outdated the period whose result a wrapper has returned, besides code.
func (j *Judge) newInputsOfCall(p *state.Period) (causes []Cause) {
	if j.visiting[p] {
		return nil
	}
	j.visiting[p] = true
	defer delete(j.visiting, p)
	for _, use := range p.Uses {
		if called := j.Period(use.Period()); use.Kind == state.UseChild && called != nil {
			causes = append(causes, j.Causes(called)...)
		}
	}
	return slices.DeleteFunc(causes, func(cause Cause) bool { return cause.Kind == CauseCode })
}

// restatedUpstreams returns the changes of upstream periods that belong to p, but that its run has not
// received, such as an earlier day of its week.
func (j *Judge) restatedUpstreams(p *state.Period) (causes []Cause) {
	for _, success := range p.Upstream {
		if success.Restated == nil || success.RestatedAt <= p.StartedAt {
			continue
		}
		if used := j.Period(success.Restated.Period()); used != nil {
			causes = append(causes, Cause{
				Kind: CauseUpstream, Module: used.Module, Target: used.Target, Key: used.PeriodKey,
				Run: used.Run, At: success.RestatedAt,
			})
		}
	}
	return causes
}

func (j *Judge) codeHash(p *state.Period, target uint64) string {
	hash, isKnown := j.codeHashes[target]
	if !isKnown {
		hash = query.CurrentCodeHash(j.view, j.workspace, p.Module, p.Target)
		j.codeHashes[target] = hash
	}
	return hash
}

// IsWrapper reports whether a period has no work of its own, because it only passes on the result of
// one call, and neither a trigger nor the desk passes that result on.
func (j *Judge) IsWrapper(p *state.Period) bool {
	if !p.IsWrapper {
		return false
	}
	target := p.Ref().Target
	isFollowed, isKnown := j.followed[target]
	if !isKnown {
		isFollowed = IsFollowed(j.view, j.workspace, p.Module+"/"+p.Target) ||
			sharesLatest(j.view.Workflow(j.workspace, p.Module, p.Target))
		j.followed[target] = isFollowed
	}
	return !isFollowed
}

// sharesLatest reports whether the desk shows the latest result of a workflow, which may be nil.
func sharesLatest(w *state.Workflow) bool {
	var definition struct{ Share []string }
	if w != nil {
		_ = json.Unmarshal(w.Definition, &definition) // the API has validated it
	}
	return slices.ContainsFunc(
		definition.Share,
		func(group string) bool { return strings.HasSuffix(group, core.LatestSuffix) },
	)
}
