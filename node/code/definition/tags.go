package definition

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// parseTags converts and validates the "requires" field.
func parseTags(b *fields.Object, requires map[string]apitype.TagValues) state.Tags {
	if b.Failed("requires") {
		return nil
	}
	tags := state.Tags{}
	for name, values := range requires {
		tags[name] = values
	}
	return checkTags(b, "requires", tags)
}

// checkTags returns tags, or nil if there are none, and records validation errors in b.
func checkTags(b *fields.Object, field string, tags state.Tags) state.Tags {
	if len(tags) == 0 {
		return nil
	}
	if err := query.CheckTags(tags); err != nil {
		b.Reject(field, "invalid", field+": "+err.Error())
	}
	return tags
}
