// Package definition validates the definitions of workflows, with their options, schedules and
// triggers, and converts them to the form that the scheduler stores. Definitions come from HTTP
// clients and from the modules that a node imports.
package definition

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/value/schema"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/tidwall/gjson"
)

// Limits of a definition.
const (
	maxParameters  = 20
	maxWaitFor     = 20
	maxInstruction = 5000
)

// Registration validates a definition and converts it for the scheduler. Equal definitions are
// encoded to identical bytes.
func Registration(name string, d apitype.Definition) (w core.WorkflowDefinition, err error) {
	d.Parameters, d.WaitFor, d.Requires = apitype.OrEmpty(d.Parameters), apitype.OrEmpty(d.WaitFor), apitype.NormalizeTags(d.Requires)
	var buf bytes.Buffer
	encoder := json.NewEncoder(&buf)
	encoder.SetEscapeHTML(false) // as in all documents
	if err := encoder.Encode(d); err != nil {
		return w, err
	}
	b := fields.New()
	w = core.WorkflowDefinition{Name: name, Definition: bytes.TrimSpace(buf.Bytes()), Options: newOptions(b, d)}
	w.Options.Requires = checkTags(b, "requires", d.Requires)
	if b.Err() != nil {
		return w, errors.New("its options are invalid: " + b.Message())
	}
	if err := core.CheckPriority(w.Options.Priority); err != nil {
		return w, err
	}
	if w.Schedule, err = parseSchedule(d.Schedule); err != nil {
		return w, err
	}
	if w.Schedules, err = parseScheduleList(name, d); err != nil {
		return w, err
	}
	if w.Trigger, err = ParseSource(d.Trigger); err != nil {
		return w, err
	}
	if err := setCeleryQueues(&w, d); err != nil {
		return w, err
	}
	w.Watch, err = parseWatch(d.Watch)
	return w, err
}

// clientDefinition is a definition as clients send it.
type clientDefinition struct {
	apitype.Definition
	Delay    *int64                       `json:"delay"`
	Requires map[string]apitype.TagValues `json:"requires"`
}

// readDefinition decodes and validates a definition from a client.
func readDefinition(raw json.RawMessage) (d apitype.Definition, err error) {
	var decoded clientDefinition
	if err := json.Unmarshal(raw, &decoded); err != nil || bytes.Equal(raw, []byte("null")) {
		return d, errors.New("its definition is not an object with the fields of a workflow and the correct types")
	}
	if d = decoded.Definition; decoded.Delay == nil || d.Parameters == nil || d.WaitFor == nil {
		return d, errors.New("parameters, waitFor and delay are required")
	}
	d.Delay, d.Requires = *decoded.Delay, map[string][]string{}
	for name, values := range decoded.Requires {
		d.Requires[name] = values
	}
	if d.Limits != nil && *d.Limits == (apitype.Limits{}) {
		d.Limits = nil
	}
	if d.Instruction != nil {
		d.Instruction = apitype.OrNil(*d.Instruction)
	}
	return d, errors.Join(checkDefinition(d), query.CheckTags(d.Requires))
}

// checkDefinition validates a definition and returns the first error.
func checkDefinition(d apitype.Definition) error {
	switch {
	case len(d.Parameters) > maxParameters:
		return fmt.Errorf("it has %d parameters, more than the maximum of %d: group some in a dataclass or dict", len(d.Parameters), maxParameters)
	case len(d.WaitFor) > maxWaitFor:
		return fmt.Errorf("it waits for %d parameters, more than the maximum of %d", len(d.WaitFor), maxWaitFor)
	case !fields.IsMillis(d.Delay) || !fields.IsMillis(d.Timeout):
		return errors.New("delay and timeout must be non-negative milliseconds")
	case d.Instruction != nil && (len(*d.Instruction) > 4*maxInstruction || len([]rune(*d.Instruction)) > maxInstruction):
		return fmt.Errorf("its instruction is longer than %d characters: shorten the docstring", maxInstruction)
	case d.Cache != nil && (!validParams(d.Cache.Params) || d.Cache.MaxAge != nil && !fields.IsMillis(*d.Cache.MaxAge)):
		return errors.New("cache requires params (true, false or a list of indexes), and maxAge must be in milliseconds if set")
	case d.QueuedRuns != "" && d.QueuedRuns != "latest":
		return errors.New(`queuedRuns must be "latest", if it is set`)
	case d.Defer != nil && !validParams(d.Defer.Params):
		return errors.New("defer requires params (true, false or a list of indexes)")
	}
	if l := d.Limits; l != nil && (l.Memory < 0 || l.CPU < 0 || l.Files < 0) {
		return errors.New("limits must be non-negative: memory in bytes, cpu in seconds, and files")
	}
	if r := d.Retries; r != nil && (r.Limit != nil && *r.Limit < 0 || !fields.IsMillis(r.BackoffMin) || !fields.IsMillis(r.BackoffMax)) {
		return errors.New("retries require a non-negative limit, if set, and backoffs in milliseconds")
	}
	for _, p := range d.Parameters {
		if !fields.PlainText.MatchString(p.Name) {
			return fmt.Errorf("%s is not a valid parameter name", fields.Quote(p.Name))
		}
		if len(p.Schema) > 0 {
			if err := schema.Check(string(p.Schema)); err != nil {
				return fmt.Errorf("the schema of parameter %s cannot be used: %w", p.Name, err)
			}
		}
	}
	if slices.ContainsFunc(d.WaitFor, func(i int) bool { return i < 0 }) {
		return errors.New("waitFor must contain zero-based parameter indexes")
	}
	return nil
}

// validParams reports whether a parameter selection is true, false or a list of indexes.
func validParams(raw json.RawMessage) bool {
	var all bool
	var indexes []int
	switch {
	case json.Unmarshal(raw, &all) == nil && string(raw) != "null":
		return true
	case json.Unmarshal(raw, &indexes) != nil || indexes == nil:
		return false
	}
	return !slices.ContainsFunc(indexes, func(i int) bool { return i < 0 })
}

// Lookup returns the definition of a registered workflow. ok is false if there is none, or if it
// cannot be decoded.
func Lookup(v *state.View, workspace, module, target string) (d apitype.Definition, ok bool) {
	row := v.Workflow(workspace, module, target)
	ok = row != nil && json.Unmarshal(row.Definition, &d) == nil
	return d, ok
}

// Parameters is like Lookup, but decodes only the parameters.
func Parameters(v *state.View, workspace, module, target string) (parameters []apitype.Parameter, ok bool) {
	row := v.Workflow(workspace, module, target)
	if row == nil {
		return nil, false
	}
	list := gjson.GetBytes(row.Definition, "parameters")
	if !list.Exists() {
		return nil, json.Valid(row.Definition)
	}
	ok = json.Unmarshal([]byte(list.Raw), &parameters) == nil
	return parameters, ok
}
