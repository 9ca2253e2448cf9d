package definition

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/filescan"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// maxWatched is the maximum number of patterns or workflows in a trigger.
const maxWatched = 100

// ParseSource decodes and validates the trigger of a definition. It returns nil if there is none.
func ParseSource(raw json.RawMessage) (*state.Source, error) {
	if len(raw) == 0 || string(raw) == "null" {
		return nil, nil
	}
	var decoded apitype.Source
	if json.Unmarshal(raw, &decoded) != nil || !slices.Contains([]string{state.SourceFiles, state.SourceFunction, state.SourceFinished}, decoded.Kind) {
		return nil, errors.New("its trigger is not an object of kind files, function or finished")
	}
	s := state.Source(decoded)
	switch {
	case len(s.Name) > fields.MaxName:
		return nil, fmt.Errorf("the name of its trigger is longer than %d bytes", fields.MaxName)
	case len(s.What) == 0 || len(s.What) > maxWatched || len(s.Exclude) > maxWatched ||
		slices.ContainsFunc(slices.Concat(s.What, s.Exclude), func(w string) bool { return len(w) > 1024 }):
		return nil, fmt.Errorf("its trigger must list 1 to %d patterns or workflows, of at most 1024 bytes each", maxWatched)
	case !fields.IsMillis(s.Every) || !fields.IsMillis(s.Timeout) || !fields.IsMillis(s.Rest) || s.Every < 1000 && s.Kind != state.SourceFinished || s.Batch < state.BatchAll:
		return nil, errors.New("its trigger must poll at most once a second, and its settings must not be negative")
	case s.All && (s.Kind != state.SourceFinished || s.Failed):
		return nil, errors.New("its trigger can wait for all workflows only if it has the kind finished, without failed")
	}
	for _, pattern := range s.What {
		if _, err := filescan.Parse(pattern); err != nil && s.Kind == state.SourceFiles {
			return nil, fmt.Errorf("invalid trigger: %w", err)
		}
	}
	if _, err := filescan.ParseExclusions(s.Exclude); err != nil {
		return nil, fmt.Errorf("invalid trigger: %w", err)
	}
	if err := triggers.CheckExpect(&s); err != nil {
		return nil, fmt.Errorf("invalid expect= in the trigger: %w", err)
	}
	if s.Node != "" {
		s.Requires = map[string][]string{"node": {query.NodeTag(s.Node)}}
	}
	return &s, query.CheckTags(s.Requires)
}
