package leader

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

const (
	// A survey waits up to surveyTimeout for enough responses to reach a result, and then up to
	// surveyGrace for the remaining responses.
	surveyTimeout, surveyGrace = 2 * time.Minute, 2 * time.Second
	// resurveyInterval is the maximum time between surveys while a node cannot see the directories.
	// The trigger's runs may be waiting for them to become visible on that node, and a trigger does
	// not poll while it is paused or has a backlog.
	resurveyInterval = 30 * time.Second
	// maxSurveyAge is how long placement relies on a survey's result.
	maxSurveyAge = 15 * time.Second
)

// visibility records which nodes see the directories of a file trigger. A share that is not mounted
// is indistinguishable from an empty directory on a single node, so before each poll the leader
// compares the first files that each node sees. poller.mu guards it.
type visibility struct {
	bySession map[string]query.Visibility // by session
	// failed holds the sessions that count as not seeing the directories only because of an error.
	failed map[string]bool
	// awaitedSessions holds the sessions for which placement is waiting.
	awaitedSessions map[string]bool
	survey          *survey // the latest survey
	// fresh means that a survey has ended and no poll has followed it.
	fresh bool
	// stale means that placement waits for the next survey, because the latest is too old.
	stale bool
	// empty means that no node saw a file, so the survey was inconclusive.
	empty bool
	// problem describes how the nodes differ, and repeats counts the consecutive surveys that found
	// a problem. hidden means that a node has files that are not visible to the polls.
	problem string
	hidden  bool
	repeats int
}

// survey is one round of probes.
type survey struct {
	id        string
	sessions  []*state.Session
	pending   map[string]wire.Conn
	responses map[string]*wire.ProbeResult
	deadline  time.Duration
	ended     bool
}

func (p *poller) visibilityLocked(key triggerKey) *visibility {
	if p.visible[key] == nil {
		p.visible[key] = &visibility{bySession: map[string]query.Visibility{}, failed: map[string]bool{}, awaitedSessions: map[string]bool{}}
	}
	return p.visible[key]
}

// visibility implements query.Soft.Visibility.
func (p *poller) visibility(t *state.Trigger, session string) query.Visibility {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.visibilityLocked(triggerKey{t.Workspace, t.Name()})
	if s := v.survey; s != nil && s.ended && len(s.sessions) > 0 && p.l.Clock() >= s.deadline+maxSurveyAge {
		v.stale = true
	}
	if v.stale || v.bySession[session] == query.VisibilityUnknown {
		v.awaitedSessions[session] = true
		return query.VisibilityUnknown
	}
	return v.bySession[session]
}

// surveyedLocked reports whether a survey has just finished, so that a poll can start. If not, it
// makes sure that a survey is running.
func (p *poller) surveyedLocked(view *state.View, t *state.Trigger) bool {
	if !t.Source.OnAllNodes() {
		return true
	}
	v := p.visibilityLocked(triggerKey{t.Workspace, t.Name()})
	if !v.fresh {
		p.beginSurveyLocked(view, t, v)
	}
	return v.fresh
}

func (p *poller) beginSurveyLocked(view *state.View, t *state.Trigger, v *visibility) {
	if v.survey != nil && !v.survey.ended {
		return
	}
	candidates, _, _ := triggers.PollCandidates(view, t)
	s := &survey{id: rand.Text(), pending: map[string]wire.Conn{}, responses: map[string]*wire.ProbeResult{}, deadline: p.l.Clock() + surveyTimeout}
	for _, session := range candidates {
		if conn := p.l.Agents.Conn(session.ID); conn != nil {
			s.sessions, s.pending[session.ID] = append(s.sessions, session), conn
		}
	}
	for session := range v.awaitedSessions {
		if s.pending[session] == nil { // the session cannot be probed, because its tags or code differ
			v.bySession[session] = cmp.Or(v.bySession[session], query.DirectoryVisible)
		}
	}
	maps.DeleteFunc(v.bySession, func(session string, _ query.Visibility) bool { return view.Session(session) == nil })
	maps.DeleteFunc(v.failed, func(session string, _ bool) bool { return view.Session(session) == nil })
	v.survey, v.fresh = s, false
	singleNode := len(s.sessions) == 1 && v.bySession[s.sessions[0].ID] != query.DirectoryMissing
	if singleNode {
		for _, session := range s.sessions {
			v.bySession[session.ID] = query.DirectoryVisible
		}
		s.sessions, s.pending, v.problem = nil, nil, ""
	}
	for _, conn := range s.pending {
		conn.Send(&wire.Frame{Probe: &wire.Probe{ID: s.id, Workspace: t.Workspace, Trigger: t.Name(), Source: t.Source}})
	}
	if len(s.pending) == 0 {
		p.endSurveyLocked(triggerKey{t.Workspace, t.Name()}, v)
	}
}

// tickSurveysLocked ends the surveys that have timed out, and starts those that placement is
// waiting for.
func (p *poller) tickSurveysLocked(view *state.View) {
	for key, v := range p.visible {
		t := view.Trigger(key.workspace, key.name)
		switch s := v.survey; {
		case t == nil || t.Removed || !t.Source.OnAllNodes():
			if delete(p.visible, key); len(v.awaitedSessions) > 0 {
				p.l.kick()
			}
		case s != nil && !s.ended:
			maps.DeleteFunc(s.pending, func(session string, conn wire.Conn) bool { return p.l.Agents.Conn(session) != conn })
			if len(s.pending) == 0 || p.l.Clock() >= s.deadline {
				p.endSurveyLocked(key, v)
			}
		default:
			v.fresh = v.fresh && p.l.Clock() < s.deadline
			if len(v.awaitedSessions) > 0 || v.anyMissing() && p.l.Clock() >= s.deadline+resurveyInterval {
				p.beginSurveyLocked(view, t, v)
			}
		}
	}
}

// handleProbeResult handles an agent's response to a probe. A response that arrives after its
// survey has ended still counts.
func (p *poller) handleProbeResult(session string, response *wire.ProbeResult) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := triggerKey{response.Workspace, response.Trigger}
	v := p.visible[key]
	if v == nil || v.survey == nil || v.survey.id != response.ID || v.survey.pending[session] == nil {
		return
	}
	s := v.survey
	delete(s.pending, session)
	if s.responses[session] = response; v.canConclude() {
		s.deadline = min(s.deadline, p.l.Clock()+surveyGrace)
	}
	if len(s.pending) == 0 || s.ended {
		p.endSurveyLocked(key, v)
		p.dispatchLocked()
	}
}

// canConclude reports whether a survey can reach a result without its outstanding responses. A node
// without the share responds first, so an empty response implies nothing about a node whose
// visibility is still unknown.
func (v *visibility) canConclude() bool {
	for _, resp := range v.survey.responses {
		if len(slices.Concat(resp.Samples...)) > 0 {
			return true
		}
	}
	return !slices.ContainsFunc(v.survey.sessions, func(s *state.Session) bool { return v.bySession[s.ID] == query.VisibilityUnknown })
}

// anyMissing reports whether a node of the latest survey does not see the directories.
func (v *visibility) anyMissing() bool {
	return v.survey != nil && slices.ContainsFunc(v.survey.sessions, func(s *state.Session) bool { return v.bySession[s.ID] == query.DirectoryMissing })
}

func (p *poller) endSurveyLocked(key triggerKey, v *visibility) {
	previous, pollingNode := maps.Clone(v.bySession), ""
	if ps := p.states[key]; ps != nil {
		pollingNode = ps.node
	}
	v.evaluate(pollingNode)
	v.stale = false
	v.survey.ended, v.survey.deadline, v.fresh = true, p.l.Clock()+surveyGrace, true
	if len(v.awaitedSessions) > 0 || !maps.Equal(previous, v.bySession) {
		p.l.kick() // placement queries again for sessions that are still unknown
	}
	clear(v.awaitedSessions)
}

// evaluate compares each response with the majority response.
func (v *visibility) evaluate(pollingNode string) {
	s := v.survey
	best := s.reference(pollingNode)
	var reference *wire.ProbeResult
	if best != nil {
		reference = s.responses[best.ID]
	}
	v.empty = reference != nil && len(slices.Concat(reference.Samples...)) == 0
	var problems []string
	hidden := false
	for _, session := range s.sessions {
		problem := ""
		if v.failed[session.ID] {
			delete(v.failed, session.ID)
			delete(v.bySession, session.ID)
		}
		switch resp := s.responses[session.ID]; {
		case reference == nil: // all failed; the poll will report why
			v.bySession[session.ID] = query.DirectoryVisible
		case resp == nil:
			v.failed[session.ID] = v.bySession[session.ID] == query.VisibilityUnknown
			v.bySession[session.ID] = cmp.Or(v.bySession[session.ID], query.DirectoryMissing)
		case resp.Error != "":
			problem, v.failed[session.ID] = "on "+session.NodeName+", "+resp.Error, v.bySession[session.ID] != query.DirectoryMissing
		case missingFile(resp, reference) != "":
			problem, hidden = fmt.Sprintf("%s has %s, which %s does not see", session.NodeName, missingFile(resp, reference), best.NodeName), true
		case missingFile(reference, resp) != "":
			problem = fmt.Sprintf("%s does not see %s, which %s has", session.NodeName, missingFile(reference, resp), best.NodeName)
		case v.empty:
			v.bySession[session.ID] = cmp.Or(v.bySession[session.ID], query.DirectoryVisible)
		default:
			v.bySession[session.ID] = query.DirectoryVisible
		}
		if problem != "" {
			v.bySession[session.ID], problems = query.DirectoryMissing, append(problems, problem)
		}
	}
	switch {
	case len(problems) > 0:
		v.problem, v.hidden, v.repeats = strings.Join(problems[:min(len(problems), 3)], "; "), hidden, v.repeats+1
	case v.empty && v.anyMissing():
		v.hidden = false
	default:
		v.problem, v.hidden, v.repeats = "", false, 0
	}
}

// reference returns the session whose files the most nodes see, or nil if no node could list them.
func (s *survey) reference(pollingNode string) (best *state.Session) {
	var bestScore []int
	for _, session := range s.sessions {
		resp := s.responses[session.ID]
		if resp == nil || resp.Error != "" {
			continue
		}
		agreeing, files, isPollingNode := 0, 0, 0
		for i, sample := range resp.Samples {
			files += len(sample)
			for _, other := range s.responses {
				if i < len(other.Samples) && overlap(sample, other.Samples[i]) {
					agreeing++
				}
			}
		}
		if session.Node == pollingNode {
			isPollingNode = 1
		}
		if score := []int{agreeing, files, isPollingNode}; slices.Compare(score, bestScore) > 0 {
			best, bestScore = session, score
		}
	}
	return best
}

// missingFile returns a file that is in one of a's directory samples when that sample has no file
// in common with b's, or "" if there is none.
func missingFile(a, b *wire.ProbeResult) string {
	for i, sample := range a.Samples {
		if len(sample) > 0 && (i >= len(b.Samples) || !overlap(sample, b.Samples[i])) {
			return sample[0]
		}
	}
	return ""
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(path string) bool { return slices.Contains(b, path) })
}

// annotate adds the differences between nodes to a poll result. A file that is added or removed
// during a survey also causes a difference, so the difference must persist for the given number of
// consecutive surveys.
func (v *visibility) annotate(result *wire.PollResult, surveys int) {
	if v == nil || v.problem == "" || v.repeats < surveys {
		return
	}
	msg := "the nodes see different folders: " + v.problem + ". Mount the share on all of them, or set node="
	if v.hidden && result.Error == "" {
		result.Error = msg
	} else {
		result.Warning = msg
	}
}
