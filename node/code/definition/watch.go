package definition

import (
	"encoding/json"
	"errors"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

// parseWatch decodes the alert options of a definition. It returns nil if there are none.
func parseWatch(raw json.RawMessage) (*state.AlertSettings, error) {
	if len(raw) == 0 || string(raw) == "null" {
		return nil, nil
	}
	in, err := fields.Parse(raw)
	if err != nil {
		return nil, err
	}
	var o apitype.WatchOptions
	in.Decode(&o)
	if in.Err() != nil {
		return nil, errors.New("invalid watch settings: " + in.Message())
	}
	if _, err := time.Parse("15:04", o.DeadlineAt); err != nil && o.DeadlineAt != "" {
		return nil, errors.New("invalid watch settings: deadlineAt must be a time of day, such as 07:00")
	}
	return &state.AlertSettings{
		LateAfter: o.LateAfter, Deadline: o.Deadline, DeadlineAt: o.DeadlineAt, OnFailure: o.OnFailure,
	}, nil
}
