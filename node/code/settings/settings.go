// Package settings validates the variables, alerts and limits that a deploy declares, and converts them
// between the types of the API and of the scheduler.
package settings

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

const handlerPrefix = "workflow:"

// Parse validates settings, and returns them for a deployments.Deploy. It returns nil if there are none.
func Parse(doc *apitype.ProjectSettings) (*state.ProjectSettings, error) {
	if doc == nil {
		return nil, nil
	}
	s := state.ProjectSettings{
		Env:    doc.Env,
		Alerts: map[string]*state.ProjectAlert{},
		Limits: map[string]*state.ProjectLimit{},
	}
	var err error
	for _, name := range slices.Sorted(maps.Keys(doc.Alerts)) {
		if s.Alerts[name], err = parseAlert(name, doc.Alerts[name]); err != nil {
			return nil, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(doc.Limits)) {
		if s.Limits[name], err = parseLimit(name, doc.Limits[name]); err != nil {
			return nil, err
		}
	}
	if s.IsEmpty() {
		return nil, nil
	}
	return &s, cmp.Or(deployments.CheckSettings(s), alerts.CheckProjectAlerts(s.Alerts))
}

// parseAlert accepts no URL: the leader connects to it, so the choice needs the role that sets secrets.
func parseAlert(name string, doc apitype.ProjectAlert) (*state.ProjectAlert, error) {
	handler, isHandler := strings.CutPrefix(doc.To, handlerPrefix)
	a := &state.ProjectAlert{
		Workflow: doc.Workflow,
		On:       slices.Compact(slices.Sorted(slices.Values(doc.On))),
		After:    doc.After,
		Remind:   doc.RemindMs,
		Handler:  handler,
		ToSecret: doc.ToSecret,
	}
	var problem string
	switch {
	case strings.HasPrefix(doc.To, "command:"):
		problem = "cannot run a command: run it in a workflow, and use to = \"workflow:MODULE/NAME\""
	case doc.To != "" && !isHandler:
		problem = "has a destination other than workflow:MODULE/NAME. A URL or a mail server must come from a secret: " +
			"store it with 'coflux secrets set ALERT_URL', and use to-secret = \"ALERT_URL\""
	case isHandler && !fields.WorkflowName.MatchString(handler):
		problem = "has an invalid destination: use workflow:MODULE/NAME"
	case doc.Workflow != "" && !fields.WorkflowName.MatchString(doc.Workflow):
		problem = "has an invalid workflow: use MODULE/NAME"
	default:
		return a, nil
	}
	return nil, core.Refuse(core.CodeBadRequest, "alert %s %s", name, problem)
}

func parseLimit(name string, doc apitype.ProjectLimit) (l *state.ProjectLimit, err error) {
	l = &state.ProjectLimit{Max: state.MaxNotSet}
	if doc.Limit != nil {
		l.Max = *doc.Limit
	}
	if l.Max < 0 && (doc.Limit != nil || doc.Rate == "") {
		return l, core.Refuse(core.CodeBadRequest, "limit %s must be 0 or more, or a rate such as 10/m", name)
	}
	if doc.Rate != "" {
		if l.Rate, err = core.ParseRate(doc.Rate); err != nil {
			return l, core.Refuse(core.CodeBadRequest, "limit %s: %v", name, err)
		}
	}
	return l, nil
}

// Document is the inverse of Parse.
func Document(s *state.ProjectSettings) *apitype.ProjectSettings {
	if s == nil {
		return nil
	}
	doc := &apitype.ProjectSettings{
		Env:    s.Env,
		Alerts: map[string]apitype.ProjectAlert{},
		Limits: map[string]apitype.ProjectLimit{},
	}
	for name, a := range s.Alerts {
		alert := apitype.ProjectAlert{
			ToSecret: a.ToSecret,
			Workflow: a.Workflow,
			On:       a.On,
			After:    a.After,
			RemindMs: a.Remind,
		}
		if a.Handler != "" {
			alert.To = handlerPrefix + a.Handler
		}
		doc.Alerts[name] = alert
	}
	for name, l := range s.Limits {
		limit := apitype.ProjectLimit{Rate: core.FormatRate(l.Rate)}
		if l.Max != state.MaxNotSet {
			limit.Limit = new(l.Max)
		}
		doc.Limits[name] = limit
	}
	return doc
}

// Equal reports whether two documents are valid, and declare the same.
func Equal(a, b *apitype.ProjectSettings) bool {
	first, firstErr := Parse(a)
	second, secondErr := Parse(b)
	return firstErr == nil && secondErr == nil && first.OrEmpty().Equal(second.OrEmpty())
}

// ChangeDocuments returns the documents of changes. The result is not nil.
func ChangeDocuments(changes []deployments.SettingChange) []apitype.SettingChange {
	docs := []apitype.SettingChange{}
	for _, change := range changes {
		docs = append(docs, apitype.SettingChange(change))
	}
	return docs
}
