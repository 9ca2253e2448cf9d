package core

import (
	"regexp"
	"strings"
	"sync"
	"unicode"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Limits on the labels of a run. Listings show labels in full.
const (
	MaxLabels          = 32
	MaxLabelValueBytes = 200 // bytes
)

// UnicodeName matches a name in any script. It is compiled on first use: that takes milliseconds,
// which every command would otherwise pay at startup.
var UnicodeName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[\pL\pN_][\pL\pM\pN_.-]{0,63}$`)
})

// CheckLabels returns an error if labels are invalid.
func CheckLabels(labels state.Labels) error {
	if len(labels) > MaxLabels {
		return Refuse(CodeBadRequest, "a run can have at most %d labels, not %d: pass other data as arguments", MaxLabels, len(labels))
	}
	for name, value := range labels.Sorted() {
		if !UnicodeName().MatchString(name) {
			return Refuse(CodeBadRequest, "%q is not a valid label name: use at most 64 letters, digits, _, - and dots", name)
		}
		if len(value) > MaxLabelValueBytes || value != strings.TrimSpace(value) || strings.ContainsFunc(value, unicode.IsControl) {
			return Refuse(CodeBadRequest, "the value of label %s is too long, or has surrounding spaces or line breaks: use a single line of at most %d bytes", name, MaxLabelValueBytes)
		}
	}
	return nil
}
