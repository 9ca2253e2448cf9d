package definition

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// Limits of a workflow's list of schedules, which is registered in one log entry.
const (
	maxSchedules             = 100
	maxScheduleArgumentBytes = 4 << 10
)

// parseScheduleList decodes and validates the list of schedules of the workflow named target.
func parseScheduleList(target string, d apitype.Definition) (list []core.ListedSchedule, err error) {
	if len(d.Schedules) > maxSchedules {
		return nil, fmt.Errorf("it has %d schedules, more than the maximum of %d: create them with Client.set_schedule() instead", len(d.Schedules), maxSchedules)
	}
	positions := map[string]int{}
	for i, raw := range d.Schedules {
		s, err := parseListedSchedule(raw, target, d.Parameters)
		if err != nil {
			return nil, fmt.Errorf("schedule %s: %w", cmp.Or(s.Name, strconv.Itoa(i+1)), err)
		}
		if first := positions[schedules.ScheduleSuffix(s)]; first > 0 {
			return nil, fmt.Errorf("schedules %d and %d are duplicates: remove one, or give them different names", first, i+1)
		}
		positions[schedules.ScheduleSuffix(s)], list = i+1, append(list, s)
	}
	return list, nil
}

func parseListedSchedule(raw json.RawMessage, target string, parameters []apitype.Parameter) (s core.ListedSchedule, err error) {
	var entry *struct {
		Name      string
		Arguments map[string]json.RawMessage
	}
	if json.Unmarshal(raw, &entry) != nil || entry == nil {
		return s, errors.New("it must be an object, in which name is a string and arguments is an object")
	}
	if entry.Name != "" {
		if err := schedules.CheckScheduleName(entry.Name); err != nil {
			return s, errors.New(err.Message)
		}
	}
	s.Name = entry.Name
	plan, err := parseSchedule(raw)
	if err != nil {
		return s, err
	}
	s.Plan = *plan
	s.Plan.Arguments, err = bindScheduleArguments(entry.Arguments, target, parameters)
	return s, err
}

// bindScheduleArguments validates arguments, and returns them in the order of the parameters.
func bindScheduleArguments(arguments map[string]json.RawMessage, target string, parameters []apitype.Parameter) (values []state.Value, err error) {
	named, size := map[string]bind.Argument{}, 0
	for name, text := range arguments {
		if named[name], err = bind.FromJSON(text); err != nil {
			return nil, fmt.Errorf("the argument %s is %w", name, err)
		}
		size += len(text)
	}
	if size > maxScheduleArgumentBytes {
		return nil, fmt.Errorf("its arguments have %d bytes, more than the maximum of %d: pass a key, and load the data in the workflow", size, maxScheduleArgumentBytes)
	}
	bound, err := bind.Arguments(target, parameters, nil, named)
	if refusal, ok := errors.AsType[*apitype.Error](err); ok {
		return nil, errors.New(refusal.Message)
	}
	for _, a := range bound {
		if len(a.Extra.References) > 0 {
			return nil, errors.New("its arguments must be plain values, without files")
		}
		values = append(values, state.Value{Data: a.Text, Key: a.Key})
	}
	return values, err
}
