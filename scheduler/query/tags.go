package query

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Limits on tags.
const (
	maxTagNames  = 10
	maxTagValues = 10
)

var (
	TagNamePattern  = regexp.MustCompile(`^[A-Za-z0-9_-]{1,20}$`)
	tagValuePattern = regexp.MustCompile(`^[A-Za-z0-9_-]{1,30}$`)
)

// CheckTags returns an error if tags are invalid.
func CheckTags(t state.Tags) error {
	if len(t) > maxTagNames {
		return fmt.Errorf("%d tags exceed the maximum of %d", len(t), maxTagNames)
	}
	for _, name := range slices.Sorted(maps.Keys(t)) {
		if !TagNamePattern.MatchString(name) {
			return fmt.Errorf("%q is not a valid tag name: use 1 to 20 letters, digits, _ and -", name)
		}
		if len(t[name]) > maxTagValues {
			return fmt.Errorf("tag %s has %d values, more than the maximum of %d", name, len(t[name]), maxTagValues)
		}
		for _, value := range t[name] {
			if !tagValuePattern.MatchString(value) {
				return fmt.Errorf("%q is not a valid value for tag %s: use 1 to 30 letters, digits, _ and -", value, name)
			}
		}
	}
	return nil
}

// ParseTags parses user input of the form name:value, or name as shorthand for name:true.
func ParseTags(items []string) (state.Tags, error) {
	tags := state.Tags{}
	for _, item := range items {
		name, value, found := strings.Cut(strings.TrimSpace(item), ":")
		if !found {
			value = "true"
		}
		if !slices.Contains(tags[name], value) {
			tags[name] = append(tags[name], value)
		}
	}
	if len(tags) == 0 {
		return nil, nil
	}
	return tags, CheckTags(tags)
}

// NodeTag returns the value of the node tag that every node and worker provides: its name, with
// dashes replacing characters that are invalid in a tag. Names are not unique, so a node's ID is
// also a value of its tag.
func NodeTag(name string) string {
	value := invalidTagChars.ReplaceAllString(name, "-")
	return value[:min(len(value), 30)]
}

var invalidTagChars = regexp.MustCompile(`[^A-Za-z0-9_-]`)
