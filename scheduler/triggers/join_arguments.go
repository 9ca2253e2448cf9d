package triggers

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// This file decides which arguments of upstream runs identify a downstream period, and passes them on.

// maxPassedValueBytes is the size above which a period does not store an upstream argument.
const maxPassedValueBytes = 1024

// sharedParameters returns the names that identify the work of each of the workflows, sorted.
func sharedParameters(v *state.View, workspace string, workflows []string) []string {
	return sharedNames(v, workspace, workflows, nil)
}

// sharedNames implements sharedParameters. path has the downstream workflows, which ends a cycle.
func sharedNames(v *state.View, workspace string, workflows, path []string) (shared []string) {
	for i, workflow := range workflows {
		names := periodNames(v, workspace, workflow, path)
		if i > 0 {
			names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(shared, name) })
		}
		shared = names
		if len(shared) == 0 {
			return nil
		}
	}
	slices.Sort(shared)
	return slices.Compact(shared)
}

// periodNames returns the parameters of a workflow, and those that its finished() trigger passes on.
// The parameter for a file, row, email or result is left out: equal values would be a coincidence.
func periodNames(v *state.View, workspace, workflow string, path []string) (names []string) {
	for _, p := range parametersOf(v, workspace, workflow) {
		if p.Stars == "" {
			names = append(names, p.Name)
		}
	}
	t := v.Trigger(workspace, workflow)
	if t == nil || t.Removed || slices.Contains(path, workflow) {
		return names
	}
	isOwnFunction := t.Source.Kind == state.SourceFunction && !strings.HasSuffix(strings.Join(t.Source.What, ""), ")")
	if !t.Source.Bare && !isOwnFunction && len(names) > 0 {
		names = names[1:]
	}
	if followsSuccesses(t) {
		names = append(names, sharedNames(v, workspace, t.Source.What, append(slices.Clip(path), workflow))...)
	}
	return names
}

func parametersOf(v *state.View, workspace, workflow string) []state.Parameter {
	module, target := periods.SplitName(workflow)
	return query.RegisteredSignature(v, workspace, module, target).Parameters()
}

func defaultsOf(v *state.View, workspace, workflow string) map[string]state.Value {
	module, target := periods.SplitName(workflow)
	return query.ParameterDefaults(v, workspace, module, target)
}

// argumentsOf returns the arguments of a run by name, with the values that its trigger has passed on.
func argumentsOf(v *state.View, workspace string, run *state.Run) map[string]state.Value {
	arguments := map[string]state.Value{}
	if root := v.Step(state.StepID{Run: run.ID, Number: 1}); root != nil {
		arguments = stepArguments(v, workspace, root)
	}
	if run.Period == nil || run.Period.Key == nil {
		return arguments
	}
	ref := state.PeriodRef{Target: state.TargetHash(run.Module, run.Target), ID: run.Period.Key.ID()}
	if p := v.Period(workspace, ref); p != nil && len(p.Upstream) > 0 {
		for _, passed := range p.Upstream[len(p.Upstream)-1].Values {
			arguments[passed.Name] = passed.Value
		}
	}
	return arguments
}

func stepArguments(v *state.View, workspace string, s *state.Step) map[string]state.Value {
	arguments := map[string]state.Value{}
	for i, name := range query.ArgumentNames(v, workspace, s) {
		if query.IsGiven(s.Arguments, i) {
			arguments[name] = s.Arguments[i]
		}
	}
	return arguments
}

// passedArguments returns the arguments of a run that identify the downstream period, as in its key,
// and the values of all parameters that the workflows share.
func (j *join) passedArguments(
	run *upstreamRun,
	workflows []string,
) (map[string]json.RawMessage, map[string]state.Value) {
	workspace := j.trigger.Workspace
	own := query.DecodeKeyArguments(run.key.Arguments)
	ownDefaults := defaultsOf(j.view, workspace, run.workflow)
	arguments := map[string]json.RawMessage{}
	if !j.trigger.Source.All {
		maps.Copy(arguments, own)
	}
	values := map[string]state.Value{}
	for _, name := range sharedParameters(j.view, workspace, workflows) {
		value, hasValue := run.arguments[name]
		if !hasValue {
			value, hasValue = ownDefaults[name]
		}
		isRequired, isCommon := j.compareDefaults(name, ownDefaults[name], workflows)
		switch {
		case own[name] != nil:
			arguments[name] = own[name]
		case !hasValue || isNone(value):
		case isRequired: // the default must match what another workflow is given
			arguments[name] = query.KeyArgument(value.ForDisplay())
		case !isCommon:
			continue
		}
		if hasValue {
			values[name] = value
		}
	}
	return arguments, values
}

// compareDefaults reports whether one of the workflows requires a parameter, and whether all have the
// given default for it.
func (j *join) compareDefaults(name string, own state.Value, workflows []string) (isRequired, isCommon bool) {
	isCommon = true
	for _, workflow := range workflows {
		for _, p := range parametersOf(j.view, j.trigger.Workspace, workflow) {
			isRequired = isRequired || (p.Name == name && p.Required())
		}
		isCommon = isCommon && bytes.Equal(defaultsOf(j.view, j.trigger.Workspace, workflow)[name].Data, own.Data)
	}
	return isRequired, isCommon
}

func isNone(value state.Value) bool { return string(query.KeyArgument(&value)) == "null" }

// downstreamArguments returns the arguments of a downstream period's key. Those that the workflow
// receives are as in the key of a run that a user submits with them.
func (j *join) downstreamArguments(upstream map[string]json.RawMessage, values map[string]state.Value) string {
	t := j.trigger
	arguments := maps.Clone(upstream)
	defaults := defaultsOf(j.view, t.Workspace, t.Name())
	for _, name := range receivingParameters(j.view, t) {
		value, isPassed := values[name]
		if !isPassed || isNone(value) {
			continue
		}
		arguments[name] = query.KeyArgument(value.ForDisplay())
		if fallback, ok := defaults[name]; ok && bytes.Equal(arguments[name], query.KeyArgument(&fallback)) {
			delete(arguments, name)
		}
	}
	return query.EncodeKeyArguments(arguments)
}

// receivingParameters returns the parameters of a trigger's workflow that get an upstream argument of
// the same name, if there is one. That excludes the parameter for the upstream result.
func receivingParameters(v *state.View, t *state.Trigger) (names []string) {
	for i, p := range parametersOf(v, t.Workspace, t.Name()) {
		if p.Stars == "" && (i > 0 || t.Source.All || t.Source.Bare) {
			names = append(names, p.Name)
		}
	}
	return names
}

// sharesFirstParameter reports whether the first parameter of an all=True workflow has a shared name, so
// that it never gets the run IDs.
func sharesFirstParameter(v *state.View, t *state.Trigger) bool {
	if !t.Source.All || t.Source.Bare {
		return false
	}
	parameters := parametersOf(v, t.Workspace, t.Name())
	if len(parameters) == 0 || parameters[0].Stars != "" {
		return false
	}
	return slices.Contains(sharedParameters(v, t.Workspace, t.Source.What), parameters[0].Name)
}

// areAllScheduledWith reports whether each upstream workflow has a schedule that passes these shared
// arguments. They are then the same at each time, so they do not identify the work.
func (j *join) areAllScheduledWith(arguments map[string]json.RawMessage) bool {
	t := j.trigger
	wanted := query.EncodeKeyArguments(arguments)
	for _, workflow := range t.Source.What {
		literals := j.requiredLiterals(workflow, arguments)
		passesThem := func(s *state.Schedule) bool {
			if !mayContainAll(s.Plan.Arguments, literals) {
				return false
			}
			run := &upstreamRun{workflow: workflow, key: schedules.PeriodKey(j.view, s, 0)}
			scheduled, _ := j.passedArguments(run, t.Source.What)
			return query.EncodeKeyArguments(scheduled) == wanted
		}
		if !slices.ContainsFunc(directSchedules(j.view, t.Workspace, workflow), passesThem) {
			return false
		}
	}
	return true
}

// requiredLiterals returns the JSON strings, numbers and booleans that a schedule of a workflow must
// contain to pass the arguments. There may be a schedule for each customer, and these rule out most of
// them without parsing.
func (j *join) requiredLiterals(workflow string, arguments map[string]json.RawMessage) (literals [][]byte) {
	defaults := defaultsOf(j.view, j.trigger.Workspace, workflow)
	for name, text := range arguments {
		isLiteral := !bytes.ContainsAny(text, `{[\*`) // not a container, a hash, an escape or a masked secret
		if isLiteral && !bytes.Equal(text, query.KeyArgument(new(defaults[name]))) {
			literals = append(literals, text)
		}
	}
	return literals
}

// mayContainAll reports whether each literal is in one of the values, or may be there in an escaped form.
func mayContainAll(values []state.Value, literals [][]byte) bool {
	for _, literal := range literals {
		mayContain := func(v state.Value) bool {
			return bytes.Contains(v.Data, literal) || bytes.IndexByte(v.Data, '\\') >= 0
		}
		if !slices.ContainsFunc(values, mayContain) {
			return false
		}
	}
	return true
}

// storableValues returns the values that a period may store, and the names of the others.
func storableValues(values map[string]state.Value) (stored []state.NamedValue, omitted []string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		value := values[name]
		if periods.NeedsRun(value) || len(value.Data)+len(value.Pickle) > maxPassedValueBytes {
			omitted = append(omitted, name)
		} else {
			stored = append(stored, state.NamedValue{Name: name, Value: value})
		}
	}
	return stored, omitted
}

// passedValues returns the values of a success for which the downstream workflow has parameters.
func (j *join) passedValues(d *core.Decision, s *state.UpstreamSuccess) (values []state.NamedValue, err error) {
	workspace := j.trigger.Workspace
	for _, name := range receivingParameters(j.view, j.trigger) {
		if i := slices.IndexFunc(s.Values, func(v state.NamedValue) bool { return v.Name == name }); i >= 0 {
			values = append(values, s.Values[i])
		}
		if !slices.Contains(s.Omitted, name) {
			continue
		}
		if err := d.RequireUnpacked(workspace, s.Run); err != nil {
			return nil, err
		}
		run := d.Run(s.Run)
		if run == nil {
			return nil, deletedUpstream(s)
		}
		value, ok := argumentsOf(j.view, workspace, query.FirstRun(j.view, run))[name]
		if value.Expired() {
			return nil, deletedUpstream(s)
		}
		if ok {
			values = append(values, state.NamedValue{Name: name, Value: value})
		}
	}
	return values, nil
}

// bindValues adds values to the arguments of a trigger's run, at the parameters with their names. None
// leaves a parameter its default.
func bindValues(v *state.View, t *state.Trigger, arguments []state.Value, values []state.NamedValue) []state.Value {
	parameters := parametersOf(v, t.Workspace, t.Name())
	for _, named := range values {
		i := slices.IndexFunc(parameters, func(p state.Parameter) bool { return p.Name == named.Name })
		if i < 0 {
			continue
		}
		for len(arguments) <= i {
			arguments = append(arguments, query.DefaultArgument)
		}
		arguments[i] = named.Value
		if isNone(named.Value) && parameters[i].HasDefault {
			arguments[i] = query.DefaultArgument
		}
	}
	for len(arguments) > 0 && !query.IsGiven(arguments, len(arguments)-1) {
		arguments = arguments[:len(arguments)-1]
	}
	return arguments
}
