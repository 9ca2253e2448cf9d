package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/dotenv"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/settings"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// readScopes returns the tables that declare variables, alerts and limits. It validates those of all
// workspaces, so that a mistake in production's table already fails the deploy of a preview.
func readScopes(p project.Pyproject) (project.Scopes, error) {
	scopes, err := p.Scopes()
	if err != nil {
		return nil, err
	}
	for _, scope := range scopes {
		if _, err := parseScope(scope); err != nil {
			return nil, fmt.Errorf("%s: %w", p.File(), err)
		}
	}
	return scopes, nil
}

func newSettings() *client.ProjectSettings {
	return &client.ProjectSettings{
		Env:    map[string]string{},
		Alerts: map[string]client.ProjectAlert{},
		Limits: map[string]client.ProjectLimit{},
	}
}

func parseScope(scope project.Scope) (s *client.ProjectSettings, err error) {
	s = newSettings()
	for _, name := range slices.Sorted(maps.Keys(scope.Env)) {
		if dotenv.MayBeSecret(name, scope.Env[name]) {
			const format = "%s in %s looks like a credential: remove it, store it with 'coflux secrets set %[1]s', " +
				"and list its name in secrets in [tool.coflux]. If it is not one, set it with 'coflux env set'"
			return nil, fmt.Errorf(format, name, scope.Header("env"))
		}
		s.Env[name] = scope.Env[name]
	}
	for _, name := range scope.Alerts.Keys() {
		if s.Alerts[name], err = parseAlert(scope.Alerts[name], scope.Header("alerts", name)); err != nil {
			return nil, err
		}
	}
	for _, name := range scope.Limits.Keys() {
		if s.Limits[name], err = parseLimit(scope.Limits[name], scope.Header("limits", name)); err != nil {
			return nil, err
		}
	}
	if _, err := settings.Parse(s); err != nil {
		return nil, fmt.Errorf("in %s, %w", scope.Header(), err)
	}
	return s, nil
}

var alertKeys = []string{"to", "to-secret", "on", "workflow", "after", "remind"}

func parseAlert(value any, header string) (a client.ProjectAlert, err error) {
	table := project.AsTable(value)
	switch {
	case table == nil:
		return a, fmt.Errorf(`%s must be a table, with a key such as to-secret = "SLACK_URL"`, header)
	case table["everywhere"] != nil:
		const format = "%s cannot cover other workspaces: create that alert with 'coflux alerts create --everywhere'"
		return a, fmt.Errorf(format, header)
	}
	if err := project.CheckKeys(table, header, alertKeys); err != nil {
		return a, err
	}
	for _, key := range table.Keys() {
		values := []any{table[key]}
		if list, isList := table[key].([]any); isList && key == "on" && len(list) > 0 {
			values = list
		}
		if len(project.ListOf[string](table[key])) != len(values) {
			return a, fmt.Errorf("%s in %s must be a string in quotes, or for on, a list of them", key, header)
		}
		if _, isString := table[key].(string); !isString && key != "on" {
			return a, fmt.Errorf("%s in %s must be a single string", key, header)
		}
	}
	a = client.ProjectAlert{To: table.Text("to"), ToSecret: table.Text("to-secret"), Workflow: table.Text("workflow")}
	for _, events := range table.Texts("on") {
		for event := range strings.SplitSeq(events, ",") {
			a.On = append(a.On, strings.TrimSpace(event))
		}
	}
	var afterErr, remindErr error
	a.After, afterErr = human.ParseDuration(cmp.Or(table.Text("after"), "0s"))
	a.RemindMs, remindErr = human.ParseDuration(cmp.Or(table.Text("remind"), "0s"))
	if err := cmp.Or(afterErr, remindErr); err != nil {
		return a, fmt.Errorf("in %s, %w", header, err)
	}
	return a, nil
}

func parseLimit(value any, header string) (l client.ProjectLimit, err error) {
	table := project.AsTable(value)
	if _, isRate := value.(string); isRate {
		table = project.Table{"rate": value}
	} else if table == nil {
		table = project.Table{"limit": value}
	}
	if err := project.CheckKeys(table, header, []string{"limit", "rate"}); err != nil {
		return l, err
	}
	limit, isNumber := table["limit"].(int64)
	if isNumber {
		l.Limit = new(int(limit))
	}
	l.Rate = table.Text("rate")
	if isNumber != (table["limit"] != nil) || (l.Rate != "") != (table["rate"] != nil) {
		const forms = `a number, a rate such as "10/m", or both, as in { limit = 5, rate = "10/m" }`
		return l, errors.New(header + " must be " + forms)
	}
	return l, nil
}

// DeclaredSettings returns the variables, alerts and limits that the project declares for a workspace,
// or nil if there are none. It needs only the read role.
func (p *Project) DeclaredSettings(
	ctx context.Context, c *client.Client, workspaceID string,
) (*client.ProjectSettings, error) {
	if len(p.scopes) == 0 {
		return nil, nil
	}
	workspaces, err := c.Workspaces(ctx)
	if err != nil {
		return nil, fmt.Errorf("failed to list the workspaces: %w", err)
	}
	env, err := c.Env(ctx, workspaceID)
	if err != nil {
		return nil, fmt.Errorf("failed to list the variables: %w", err)
	}
	inherited := map[string]string{}
	for name, variable := range env.Value {
		if variable.WorkspaceID != workspaceID {
			inherited[name] = variable.Deployment
		} else if variable.BaseSource != nil {
			inherited[name] = *variable.BaseSource
		}
	}
	w := workspaces.Value[workspaceID]
	return p.SettingsFor(append([]string{w.Name}, *cmp.Or(w.Bases, &[]string{})...), inherited)
}

// SettingsFor is like DeclaredSettings, for a workspace that need not exist. lineage has the names of
// the workspace, its base, and so on. inherited maps each variable of that base to the deployment that
// declares it, or to "".
func (p *Project) SettingsFor(lineage []string, inherited map[string]string) (*client.ProjectSettings, error) {
	merged := newSettings()
	own := p.scopes.For(lineage[0])
	for _, scope := range p.scopes.For(lineage...) {
		s, err := parseScope(scope)
		if err != nil {
			return nil, err
		}
		isOwn := slices.ContainsFunc(own, func(other project.Scope) bool { return other.Pattern == scope.Pattern })
		for name, value := range s.Env {
			// What was set otherwise in a base is more specific than what the base gets from this project.
			if owner, isSet := inherited[name]; !isSet || owner == p.Name || (isOwn && !scope.IsGeneral()) {
				merged.Env[name] = value
			}
		}
		maps.Copy(merged.Alerts, s.Alerts)
		maps.Copy(merged.Limits, s.Limits)
	}
	parsed, err := settings.Parse(merged)
	return settings.Document(parsed), err
}

// DescribeSettingChange returns the line that reports a change, in a plan or after a deploy.
func DescribeSettingChange(c client.SettingChange) string {
	value := func(text *string) string {
		if c.Kind == "variable" {
			return fmt.Sprintf("%q", *text)
		}
		return *text
	}
	prefix := c.Kind + " " + c.Name + ": "
	switch {
	case c.Before == nil && c.After != nil:
		return prefix + "added (" + value(c.After) + ")"
	case c.After == nil && c.Before != nil:
		return prefix + "removed (was " + value(c.Before) + ")"
	case c.Action == "adopted":
		return prefix + "now declared in pyproject.toml (" + value(c.After) + ")"
	case c.Action == "released":
		return prefix + "no longer declared, and now set by hand (" + value(c.After) + ")"
	}
	return prefix + "changed (" + value(c.Before) + " → " + value(c.After) + ")"
}
