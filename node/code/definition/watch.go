package definition

import (
	"encoding/json"
	"errors"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

// parseWatch reads what the definition of a workflow says about trouble, nil for nothing.
func parseWatch(text json.RawMessage) (*state.Watched, error) {
	if len(text) == 0 || string(text) == "null" {
		return nil, nil
	}
	in, err := fields.Parse(text)
	if err != nil {
		return nil, err
	}
	w := &state.Watched{LateAfter: in.Millis("lateAfter"), Deadline: in.Millis("deadline"), OnFailure: in.String("onFailure", fields.WorkflowName, 2*fields.MaxName)}
	if in.Err() != nil {
		return nil, errors.New("its watch: " + in.Message())
	}
	return w, nil
}
