package project

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/node/text/suggest"
)

// ScopeKeys lists the tables that [tool.coflux] and each of its workspaces may have.
var ScopeKeys = []string{"env", "alerts", "limits"}

// WorkspacesKey is the table in [tool.coflux] that has the scopes of named workspaces.
const WorkspacesKey = "workspaces"

// allWorkspaces is the pattern of [tool.coflux] itself.
const allWorkspaces = "*"

// Scope is a table that declares variables, alerts and limits for some workspaces.
type Scope struct {
	// Pattern is the name of a workspace, or a prefix followed by *.
	Pattern string
	// Key is the position of the table in the file.
	Key toml.Key
	// Env has the variables. Alerts and Limits have the entries as they are written.
	Env            map[string]string
	Alerts, Limits Table
}

// IsGeneral reports whether the scope covers all workspaces.
func (s Scope) IsGeneral() bool { return s.Pattern == allWorkspaces }

// Header returns the header of one of the scope's tables, such as [tool.coflux.env].
func (s Scope) Header(keys ...string) string { return "[" + slices.Concat(s.Key, keys).String() + "]" }

func (s Scope) covers(workspace string) bool {
	prefix, isPattern := strings.CutSuffix(s.Pattern, "*")
	return s.Pattern == workspace || (isPattern && strings.HasPrefix(workspace, prefix))
}

// specificity is higher for a longer prefix, and highest for a name.
func (s Scope) specificity() int {
	if strings.HasSuffix(s.Pattern, "*") {
		return len(s.Pattern)
	}
	return 1 << 20
}

// Scopes holds the scopes of a project, from the least to the most specific.
type Scopes []Scope

// For returns the scopes that apply to a workspace, each of which overrides the earlier ones. lineage
// has the names of the workspace, its base, and so on. A workspace inherits the scopes of its base.
// Without a lineage, only the general scopes apply.
func (all Scopes) For(lineage ...string) (applied Scopes) {
	rest := slices.Clone(all)
	for _, workspace := range slices.Backward(append(slices.Clone(lineage), "")) {
		var unmatched Scopes
		for _, s := range rest {
			if s.covers(workspace) {
				applied = append(applied, s)
			} else {
				unmatched = append(unmatched, s)
			}
		}
		rest = unmatched
	}
	return applied
}

var workspacePattern = regexp.MustCompile(`^([^*\s]+\*?|\*)$`)

// Scopes returns the tables that declare settings for a deploy.
func (p Pyproject) Scopes() (Scopes, error) {
	all, err := readScopes(p.Sub("tool.coflux"))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.File(), err)
	}
	slices.SortStableFunc(all, func(a, b Scope) int { return cmp.Compare(a.specificity(), b.specificity()) })
	return all, nil
}

func readScopes(root Table) (all Scopes, err error) {
	general := Scope{Pattern: allWorkspaces, Key: toml.Key{"tool", "coflux"}}
	if slices.ContainsFunc(ScopeKeys, func(key string) bool { return root[key] != nil }) {
		if err := general.read(root); err != nil {
			return nil, err
		}
		all = append(all, general)
	}
	workspaces, err := general.table(root, WorkspacesKey)
	if err != nil {
		return nil, err
	}
	parent := Scope{Key: toml.Key{"tool", "coflux", WorkspacesKey}}
	for _, pattern := range workspaces.Keys() {
		s := Scope{Pattern: pattern, Key: slices.Concat(parent.Key, toml.Key{pattern})}
		if !workspacePattern.MatchString(pattern) {
			return nil, fmt.Errorf(
				"%s is not valid: use the name of a workspace, or a prefix followed by *",
				s.Header(),
			)
		}
		table, err := parent.table(workspaces, pattern)
		if err == nil {
			err = cmp.Or(CheckKeys(table, s.Header(), ScopeKeys), s.read(table))
		}
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

func (s *Scope) read(t Table) error {
	env, envErr := s.table(t, "env")
	var alertsErr, limitsErr error
	s.Alerts, alertsErr = s.table(t, "alerts")
	s.Limits, limitsErr = s.table(t, "limits")
	s.Env = map[string]string{}
	for _, name := range env.Keys() {
		switch env[name].(type) {
		case string, int64, bool:
			s.Env[name] = fmt.Sprint(env[name])
		default:
			return fmt.Errorf("the value of %s in %s is not a string: put it in quotes", name, s.Header("env"))
		}
	}
	return cmp.Or(envErr, alertsErr, limitsErr)
}

// table returns the table that the scope's table t has for a key, or nil if it has none.
func (s Scope) table(t Table, key string) (Table, error) {
	sub := AsTable(t[key])
	if sub == nil && t[key] != nil {
		return nil, fmt.Errorf("%s in %s must be a table: write its entries below %s", key, s.Header(), s.Header(key))
	}
	return sub, nil
}

// CheckKeys refuses a key of a table that is not one of the valid ones.
func CheckKeys(t Table, header string, valid []string) error {
	for _, key := range t.Keys() {
		if slices.Contains(valid, key) {
			continue
		}
		if closest := suggest.Closest(key, valid); closest != "" {
			return fmt.Errorf("%s has an unknown key %s: did you mean %s?", header, key, closest)
		}
		return fmt.Errorf("%s has an unknown key %s: valid keys are %s", header, key, strings.Join(valid, ", "))
	}
	return nil
}

// FindEnv returns the variables that the first of the directories with any scope declares for a lineage.
func FindEnv(dirs, lineage []string) (map[string]string, error) {
	for _, dir := range Candidates(dirs...) {
		p, _ := Load(dir) // Read reports a file that cannot be parsed
		scopes, err := p.Scopes()
		if err != nil {
			return nil, err
		}
		if len(scopes) > 0 {
			env := map[string]string{}
			for _, s := range scopes.For(lineage...) {
				maps.Copy(env, s.Env)
			}
			return env, nil
		}
	}
	return nil, nil
}
