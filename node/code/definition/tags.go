package definition

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

// parseTags reads an object of tags that may be left out: name -> text, true, false or a list of texts.
func parseTags(b *fields.Object, field string) state.Tags {
	var given map[string]apitype.TagValues
	b.Field(field, &given)
	if b.Failed(field) {
		return nil
	}
	tags := state.Tags{}
	for name, values := range given {
		tags[name] = values
	}
	return checkTags(b, field, tags)
}

// checkTags gives tags, nil for none, and notes what is wrong with them.
func checkTags(b *fields.Object, field string, tags state.Tags) state.Tags {
	if len(tags) == 0 {
		return nil
	}
	if err := scheduler.CheckTags(tags); err != nil {
		b.Reject(field, "invalid", field+": "+err.Error())
	}
	return tags
}
