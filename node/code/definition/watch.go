package definition

import (
	"encoding/json"
	"errors"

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
	return &state.AlertSettings{LateAfter: o.LateAfter, Deadline: o.Deadline, OnFailure: o.OnFailure}, nil
}
