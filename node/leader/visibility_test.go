package leader

import (
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// parseSurvey returns a survey with the responses of nodes a, b and c, such as "x y||!": files, no
// files, or an error. "?" means no response.
func parseSurvey(responses string) *survey {
	s := &survey{responses: map[string]*wire.ProbeResult{}}
	for i, response := range strings.Split(responses, "|") {
		name := string(rune('a' + i))
		s.sessions = append(s.sessions, &state.Session{ID: name, Node: name, NodeName: name})
		switch response {
		case "?":
		case "!":
			s.responses[name] = &wire.ProbeResult{Error: "folder does not exist"}
		default:
			s.responses[name] = &wire.ProbeResult{Samples: [][]string{strings.Fields(response)}}
		}
	}
	return s
}

func TestDirectoryVisibility(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		surveys                 []string
		visibleTo, warning, err string
	}{
		{[]string{"||", "||"}, "abc", "", ""},
		{[]string{"x y|y z|y", "y|y|y"}, "abc", "", ""},
		{[]string{"||x"}, "c", "", ""}, // the file may have arrived during the survey
		{[]string{"|x|x", "|x|x"}, "bc", "a does not see x, which b has", ""},
		{[]string{"|x|x", "|x|x", "||"}, "bc", "a does not see x, which b has", ""},
		{[]string{"|x|x", "|x|x", "y|y|y"}, "abc", "", ""},
		{[]string{"!||", "!||"}, "bc", "on a, folder does not exist", ""},
		{[]string{"!||", "!||", "||"}, "abc", "", ""},
		{[]string{"!|!|!", "!|!|!"}, "abc", "", ""},
		{[]string{"s t u|x|x", "s t u|x|x"}, "bc", "", "a has s, which b does not see"},
		{[]string{"?|x|x"}, "bc", "", ""},
		{[]string{"x|x|x", "?|x|x"}, "abc", "", ""},
	} {
		v, visibleTo := &visibility{bySession: map[string]query.Visibility{}, failed: map[string]bool{}}, ""
		for _, responses := range c.surveys {
			v.survey = parseSurvey(responses)
			v.evaluate("a")
		}
		for _, s := range v.survey.sessions {
			if v.bySession[s.ID] == query.DirectoryVisible {
				visibleTo += s.ID
			}
		}
		var result wire.PollResult
		v.annotate(&result, 2)
		matches := func(text, substr string) bool {
			return (text == "") == (substr == "") && strings.Contains(text, substr)
		}
		if visibleTo != c.visibleTo || !matches(result.Warning, c.warning) || !matches(result.Error, c.err) {
			t.Errorf("%q: visible to %q, warning %q, error %q", c.surveys, visibleTo, result.Warning, result.Error)
		}
	}
}

func TestInconclusiveSurveyWaitsForSlowNodes(t *testing.T) {
	t.Parallel()
	for responses, want := range map[string]bool{"|?|?": false, "!|?|?": false, "|x|?": true} {
		if got := (&visibility{survey: parseSurvey(responses)}).canConclude(); got != want {
			t.Errorf("%s: canConclude() = %t", responses, got)
		}
	}
}

func TestNodeWithoutShareIsResurveyedWithoutPolls(t *testing.T) {
	t.Parallel()
	now := time.Duration(0)
	agents, put := newTestAgents(t, func() time.Duration { return now })
	put(&state.Trigger{Workspace: "w", Module: "m", Target: "f", Paused: true, Source: state.Source{Kind: state.SourceFiles, What: []string{"/drop/*"}}})
	agents.l.Agents = agents
	p, key, first := newPoller(agents.l), triggerKey{"w", "m/f"}, parseSurvey("x|")
	v := p.visibilityLocked(key)
	v.survey = first
	p.endSurveyLocked(key, v)
	if p.tick(); v.survey != first {
		t.Error("the next survey started immediately")
	}
	now += 2 * resurveyInterval
	if p.tick(); v.survey == first {
		t.Error("no new survey was started")
	}
}

func TestPlacementIgnoresStaleSurvey(t *testing.T) {
	t.Parallel()
	now := time.Duration(0)
	agents, _ := newTestAgents(t, func() time.Duration { return now })
	p, key, trigger := newPoller(agents.l), triggerKey{"w", "m/f"}, &state.Trigger{Workspace: "w", Module: "m", Target: "f"}
	v := p.visibilityLocked(key)
	v.survey = parseSurvey("x|x")
	p.endSurveyLocked(key, v)
	fresh := p.visibility(trigger, "a")
	now += 2 * maxSurveyAge
	if old := p.visibility(trigger, "a"); fresh != query.DirectoryVisible || old != query.VisibilityUnknown || !v.awaitedSessions["a"] {
		t.Errorf("initially %v, later %v, awaited sessions %v", fresh, old, v.awaitedSessions)
	}
}
