package query

import (
	"cmp"
	"encoding/json"
	"iter"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// DeclaredLimits holds the limits that targets declare and users set, without their usage. It is
// valid for a single state.
type DeclaredLimits struct {
	view    *state.View
	targets map[state.Class][]state.DeclaredLimit
	// Resources holds the names of the resources that a target needs on some node.
	Resources map[state.Class]map[string]bool
	// Shared holds the share_process options that some node declares.
	Shared SharedTargets
	// Declared holds the limits of all targets, by workspace.
	Declared map[string][]state.DeclaredLimit
	bounds   map[LimitKey]*Bound // cache, filled on demand
	// projectLimits caches the limits that deployments declare, by workspace.
	projectLimits map[string][]*state.Limit
	// signatures holds the signatures that the positions in the limits of each target refer to.
	signatures map[state.Class]state.Signature
}

// Bound is the effective concurrency and rate limit for a name.
type Bound struct {
	MaxConcurrency int // max concurrency; math.MaxInt if unlimited
	Rate           *state.Rate
}

// lower reduces b to the given concurrency and rate where those are lower.
func (b *Bound) lower(maxRunning int, rate *state.Rate) {
	b.MaxConcurrency = min(b.MaxConcurrency, maxRunning)
	if rate != nil && (b.Rate == nil || slower(rate, b.Rate)) {
		b.Rate = rate
	}
}

// LimitKey identifies a limit name within a workspace.
type LimitKey struct{ Workspace, Name string }

// NewDeclaredLimits returns the limits in v without their usage.
func NewDeclaredLimits(v *state.View) *DeclaredLimits {
	l := &DeclaredLimits{view: v, targets: map[state.Class][]state.DeclaredLimit{}, Declared: map[string][]state.DeclaredLimit{}, bounds: map[LimitKey]*Bound{},
		signatures: map[state.Class]state.Signature{}}
	for s := range v.Sessions() {
		if s.State != state.SessionLost {
			l.DeclareTargets(s)
		}
	}
	l.declareSent()
	return l
}

// DeclareTargets adds the limits and resources of a session's targets.
func (l *DeclaredLimits) DeclareTargets(s *state.Session) {
	for _, t := range s.Targets {
		if len(t.Limits) > 0 {
			c := t.Class(s.Workspace)
			l.declare(c, t.Limits)
			l.signatures[c] = cmp.Or(l.signatures[c], t.Signature)
		}
		if t.SharedCalls > 1 {
			if l.Shared == nil {
				l.Shared = SharedTargets{}
			}
			l.Shared[t.Class(s.Workspace)] = t.SharedCalls
		}
		for name := range t.Resources {
			l.addResourceNeed(t.Class(s.Workspace), name)
		}
	}
}

// declare adds the limits that one session declares for a target. If nodes have different code, the
// limits of all of them apply.
func (l *DeclaredLimits) declare(c state.Class, limits []state.DeclaredLimit) {
	for _, d := range limits {
		same := func(other state.DeclaredLimit) bool {
			return other.Name == d.Name && other.Max == d.Max && sameRate(other.Rate, d.Rate)
		}
		if !slices.ContainsFunc(l.targets[c], same) {
			l.targets[c] = append(l.targets[c], d)
			slices.SortStableFunc(l.targets[c], byParamCount)
		}
		if !slices.ContainsFunc(l.Declared[c.Workspace], same) {
			l.Declared[c.Workspace] = append(l.Declared[c.Workspace], d)
		}
	}
}

func (l *DeclaredLimits) addResourceNeed(c state.Class, resource string) {
	if l.Resources == nil {
		l.Resources = map[state.Class]map[string]bool{}
	}
	if l.Resources[c] == nil {
		l.Resources[c] = map[string]bool{}
	}
	l.Resources[c][resource] = true
}

// Targets returns the limits that apply to the executions of each target, by untagged class.
func (l *DeclaredLimits) Targets() map[state.Class][]state.DeclaredLimit { return l.targets }

// Bound returns the effective limit for a name: the one that a user has set for the name or for a
// matching template, or else that of a project's settings, or else the lowest that any target declares.
func (l *DeclaredLimits) Bound(workspace, name string) *Bound {
	key := LimitKey{workspace, name}
	if _, cached := l.bounds[key]; !cached {
		l.bounds[key] = l.computeBound(workspace, name)
	}
	return l.bounds[key]
}

func (l *DeclaredLimits) computeBound(workspace, name string) *Bound {
	declared := &Bound{MaxConcurrency: math.MaxInt}
	for _, d := range l.Declared[workspace] {
		if Covers(d.Name, name) {
			declared.lower(DeclaredConcurrency(d), d.Rate)
		}
	}
	for _, d := range QueueLimits(l.view, workspace) {
		if d.Name == name {
			declared.lower(d.Max, nil)
		}
	}
	project := configuredBound(slices.Values(l.ProjectLimits(workspace)), name)
	return configuredBound(l.view.Limits(workspace), name).or(project).or(declared)
}

// configuredBound returns the limit for exactly a name, or else the lowest of the matching templates.
func configuredBound(limits iter.Seq[*state.Limit], name string) *Bound {
	exact := &Bound{MaxConcurrency: math.MaxInt}
	templates := &Bound{MaxConcurrency: math.MaxInt}
	for s := range limits {
		if s.Name == name {
			exact.lower(ConfiguredConcurrency(s), s.Rate)
		} else if Covers(s.Name, name) {
			templates.lower(ConfiguredConcurrency(s), s.Rate)
		}
	}
	return exact.or(templates)
}

// ProjectLimits returns the limits that the deployments of a workspace declare in their settings.
func (l *DeclaredLimits) ProjectLimits(workspace string) []*state.Limit {
	limits, isCached := l.projectLimits[workspace]
	if isCached {
		return limits
	}
	for limit := range l.view.ProjectLimits(workspace) {
		limits = append(limits, limit)
	}
	if l.projectLimits == nil {
		l.projectLimits = map[string][]*state.Limit{}
	}
	l.projectLimits[workspace] = limits
	return limits
}

// or returns a copy of b with its unset fields taken from other.
func (b *Bound) or(other *Bound) *Bound {
	merged := *b
	if merged.MaxConcurrency == math.MaxInt {
		merged.MaxConcurrency = other.MaxConcurrency
	}
	merged.Rate = cmp.Or(merged.Rate, other.Rate)
	return &merged
}

// DeclaredConcurrency returns the concurrency limit that a target declares, or math.MaxInt if it is
// unlimited.
func DeclaredConcurrency(d state.DeclaredLimit) int {
	if d.Max == 0 && d.Rate != nil {
		return math.MaxInt
	}
	return d.Max
}

// ConfiguredConcurrency returns the concurrency limit that a user has set, or math.MaxInt if only a
// rate was set.
func ConfiguredConcurrency(s *state.Limit) int {
	if s.Max == state.MaxNotSet {
		return math.MaxInt
	}
	return s.Max
}

// NamesFor returns the distinct names of the limits that apply to an execution.
func (l *DeclaredLimits) NamesFor(e *state.Execution) (names []string) {
	var arguments []state.Value
	for _, d := range l.targets[e.Class().Untagged()] {
		name := d.Name
		if len(d.Params) > 0 {
			if arguments == nil {
				arguments = l.ArgumentsOf(e)
			}
			name = ExpandLimitName(d, arguments)
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if name := l.queueLimitOf(e); name != "" {
		names = append(names, name)
	}
	return names
}

// ArgumentsOf returns the arguments of an execution in the order of the code that declares its limits.
func (l *DeclaredLimits) ArgumentsOf(e *state.Execution) []state.Value {
	step := l.view.Step(e.ID().StepID())
	if step.Items > 0 {
		return step.Arguments
	}
	arguments, _ := Rearrange(step.Arguments, step.Signature, l.signatures[e.Class().Untagged()]) // otherwise the function does not run
	return arguments
}

// PatternOf returns the declared name, such as customer:{id}, of one of the results of NamesFor.
func (l *DeclaredLimits) PatternOf(e *state.Execution, name string) string {
	arguments := l.ArgumentsOf(e)
	for _, d := range l.targets[e.Class().Untagged()] {
		if len(d.Params) > 0 && ExpandLimitName(d, arguments) == name {
			return d.Name
		}
	}
	return name
}

// placeholderPattern matches a placeholder for an argument value in a limit name.
var placeholderPattern = regexp.MustCompile(`\{[^{}]*\}`)

// Covers reports whether name equals template or matches it with its placeholders filled in.
func Covers(template, name string) bool {
	if template == name {
		return true
	}
	parts := placeholderPattern.Split(template, -1)
	rest, ok := strings.CutPrefix(name, parts[0])
	if !ok || len(parts) == 1 {
		return false
	}
	last := len(parts) - 1
	for _, part := range parts[1:last] {
		if _, rest, ok = strings.Cut(rest, part); !ok {
			return false
		}
	}
	return strings.HasSuffix(rest, parts[last])
}

// ExpandLimitName substitutes argument values into a limit name.
func ExpandLimitName(d state.DeclaredLimit, arguments []state.Value) string {
	n := 0
	name := placeholderPattern.ReplaceAllStringFunc(d.Name, func(string) string {
		if n++; n > len(d.Params) {
			return ""
		}
		p := d.Params[n-1]
		if p.Index >= len(arguments) || string(arguments[p.Index].Data) == `{"type":"default"}` {
			return LimitNamePart(state.Value{Data: []byte(p.Default)})
		}
		return LimitNamePart(arguments[p.Index])
	})
	return cmp.Or(name, `""`) // an empty name would mean no limit
}

// maxLimitNamePartBytes is the maximum length of an argument value in a limit name.
const maxLimitNamePartBytes = 64

// LimitNamePart formats an argument as part of a limit name: a short string or number verbatim,
// anything else as a hash.
func LimitNamePart(v state.Value) string {
	text := string(v.Data)
	if strings.HasPrefix(text, `"`) {
		_ = json.Unmarshal(v.Data, &text)
	}
	references, _ := v.SplitExtras()
	plain := v.BlobKey == "" && v.Sealed == nil && len(references) == 0 && len(text) <= maxLimitNamePartBytes
	if !plain || strings.ContainsFunc(text, unicode.IsControl) {
		return ArgumentsKey("", "", Params{All: true}, []state.Value{v})[:16]
	}
	return text
}

// byParamCount sorts names without arguments first. If one of those is full, a single check covers
// the whole target.
func byParamCount(a, b state.DeclaredLimit) int {
	return cmp.Or(cmp.Compare(len(a.Params), len(b.Params)), strings.Compare(a.Name, b.Name))
}

// declareSent adds the limits and resources of the sent code that has unfinished executions.
func (l *DeclaredLimits) declareSent() {
	for c := range l.view.SentClasses() {
		declared, _ := state.SentDeclaration(c.Code)
		if len(declared.Limits) > 0 {
			l.declare(c, declared.Limits)
		}
		for name := range declared.Resources {
			l.addResourceNeed(c, name)
		}
	}
}

// DescribeLimits returns a phrase such as "the concurrency limit 'db'".
func DescribeLimits(names []string) string {
	if len(names) == 1 {
		return "the concurrency limit '" + names[0] + "'"
	}
	return "the concurrency limits '" + strings.Join(names, "' and '") + "'"
}

func sameRate(a, b *state.Rate) bool { return a == b || a != nil && b != nil && *a == *b }

// slower reports whether rate a allows fewer starts than b: on average or, if that is equal, in a
// burst.
func slower(a, b *state.Rate) bool {
	return cmp.Or(cmp.Compare(int64(a.Count)*b.Period, int64(b.Count)*a.Period), cmp.Compare(a.Count, b.Count)) < 0
}
