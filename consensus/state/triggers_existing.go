package state

import (
	"slices"
	"strconv"
	"strings"
)

// ExistingPart names the part of a trigger's state that tracks the items which its first poll has
// found. Its JSON is the number of items that wait for a choice, or the choice: whether they start
// runs. Polls write both (pyexec/sdk/coflux/_sources/_existing.py), and users the choice.
const ExistingPart = "existing"

// ExistingNoun returns "row" for new_rows and "email" for new_mail. It returns "" for any other
// source, whose existing items never wait.
func (s *Source) ExistingNoun() string {
	if s.Kind != SourceFunction || len(s.What) == 0 {
		return ""
	}
	switch {
	case strings.HasPrefix(s.What[0], "new_rows("):
		return "row"
	case strings.HasPrefix(s.What[0], "new_mail("):
		return "email"
	}
	return ""
}

// ExistingStatus returns the JSON of ExistingPart, or "" if the trigger has none.
func (t *Trigger) ExistingStatus() string {
	i := slices.IndexFunc(t.State, func(part TriggerStatePart) bool { return part.Name == ExistingPart })
	if i < 0 || t.Source.ExistingNoun() == "" {
		return ""
	}
	return string(t.State[i].Value.Data)
}

// ExistingWaiting returns the number of existing items that wait for a choice.
func (t *Trigger) ExistingWaiting() int {
	count, _ := strconv.Atoi(t.ExistingStatus()) // 0 for a choice
	return count
}

// AwaitsFirstPoll reports whether the next poll of new_rows or new_mail determines the existing items.
func (t *Trigger) AwaitsFirstPoll() bool {
	isPosition := func(part TriggerStatePart) bool { return part.Name == "state" }
	return t.Source.ExistingNoun() != "" && !slices.ContainsFunc(t.State, isPosition)
}
