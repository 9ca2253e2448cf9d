package state

import (
	"iter"
	"slices"
)

// UpstreamSuccess is a successful run of a workflow that a finished() trigger follows.
type UpstreamSuccess struct {
	// Period is that of the run. If the upstream workflow has one period for many of the downstream
	// workflow's, it has the run's time as well, so that later runs do not outdate this one.
	Period PeriodRef `codec:"p"`
	Run    string    `codec:"r"`
	// Attempt is the attempt of the run's workflow that has the result.
	Attempt int `codec:"n,omitempty"`
	// Content is the Period.Content that the run has produced, at the log time At.
	Content uint64 `codec:"c,omitempty"`
	At      int64  `codec:"t,omitempty"`
	// ScheduledAt and Zone are those of the run, and Schedule has started it or its caller.
	ScheduledAt int64  `codec:"sa,omitempty"`
	Zone        string `codec:"z,omitempty"`
	Schedule    string `codec:"sc,omitempty"`
	// Values has the arguments that are passed on. Those that are large, secret or refer to other data
	// are only named in Omitted, so that they do not outlive the run.
	Values  []NamedValue `codec:"v,omitempty"`
	Omitted []string     `codec:"o,omitempty"`

	// IsPending reports that it counts for the next round of its period. IsUnmatched reports that
	// another upstream workflow has had no success for the period at all.
	IsPending   bool `codec:"pe,omitempty"`
	IsUnmatched bool `codec:"u,omitempty"`
	// JoinedUntil is the latest scheduled time of the workflow that a round has included.
	JoinedUntil int64 `codec:"j,omitempty"`
	// Restated is the latest change of another period of the workflow that is part of the downstream
	// period, such as an earlier day of its week. RestatedAt is its log time.
	Restated   *Use  `codec:"x,omitempty"`
	RestatedAt int64 `codec:"xt,omitempty"`
}

// Use returns the success as a downstream run uses it.
func (s *UpstreamSuccess) Use() Use {
	return Use{Kind: UseUpstream, Target: s.Period.Target, ID: s.Period.ID, Content: s.Content}
}

// NamedValue is an argument with the name of its parameter.
type NamedValue struct {
	Name  string `codec:"n"`
	Value Value  `codec:"v"`
}

// UpstreamContext is what a finished() trigger passes from the upstream runs to the run that it starts.
type UpstreamContext struct {
	// Period is nil after a failure.
	Period *RunPeriod `codec:"p,omitempty"`
	// ScheduledAt and Zone are the scheduled time of the new run.
	ScheduledAt int64  `codec:"t,omitempty"`
	Zone        string `codec:"z,omitempty"`
	// Values are for the parameters with the same names.
	Values []NamedValue `codec:"v,omitempty"`
}

// UpstreamUses returns what a new run of the period uses of its upstream workflows.
func (p *Period) UpstreamUses() (uses []Use) {
	for i := range p.Upstream {
		success := &p.Upstream[i]
		uses = append(uses, success.Use())
		if success.Restated != nil && success.Restated.Period() != success.Period {
			uses = append(uses, *success.Restated)
		}
	}
	return uses
}

func (p *Period) isUnmatched() bool {
	return !p.IsDismissed && slices.ContainsFunc(p.Upstream, func(s UpstreamSuccess) bool { return s.IsUnmatched })
}

// UnmatchedPeriods walks the periods of a trigger's workflow that have an unmatched success and are
// not dismissed, in no meaningful order.
func (v *View) UnmatchedPeriods(t *Trigger) iter.Seq[*Period] {
	return walk[*Period](v, TablePeriods, "unmatched", join(t.Workspace)+be8(int64(TargetHash(t.Module, t.Target))), "")
}
