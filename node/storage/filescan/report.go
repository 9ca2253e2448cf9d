package filescan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// remark describes what is unusual about a processed file. Its values are persisted.
type remark byte

const (
	remarkNone remark = iota
	remarkPatternChanged
	remarkMoved
	remarkDuplicate
	remarkRepeated
	remarkMissedBeforeUpgrade
	remarkDeliveredToOutput // not reported
)

var remarkMessages = map[remark]string{
	remarkNone:                "skips known files that have not changed",
	remarkPatternChanged:      "skips old files that match only since the pattern was changed, because of existing=False; touch a file to start a run",
	remarkMissedBeforeUpgrade: "skips files that the previous version missed; touch a file, and then its marker if it has one, to start a run",
	remarkMoved:               "skips files that were moved to a subfolder after their run",
	remarkDuplicate:           "skips files whose content has already been processed",
	remarkRepeated:            `started another run for moved or copied files; use exclude= or identity="content" to prevent this`,
}

// tally counts files, and keeps one as an example.
type tally struct {
	example string
	count   int
}

func (t *tally) add(path string) {
	if t.count++; t.count == 1 || path < t.example {
		t.example = path
	}
}

// report collects the reasons why files did not trigger a run in a poll.
type report struct {
	waiting    map[string]tally // by reason
	known      map[remark]tally
	newest     map[remark]int64 // the modification times of the examples in known
	unreadable tally
}

func (r *report) addWaiting(reason, path string) {
	t := r.waiting[reason]
	t.add(path)
	r.waiting[reason] = t
}

func (r *report) addKnown(f File, reason remark) {
	if reason == remarkDeliveredToOutput {
		reason = remarkNone
	}
	t := r.known[reason]
	if t.count++; t.count == 1 || f.Modified > r.newest[reason] {
		t.example, r.newest[reason] = f.Path, f.Modified
	}
	r.known[reason] = t
}

// WaitReason returns a description of what new files are waiting for, or "" if none are waiting.
func (p *Poll) WaitReason() string {
	var reasons []string
	for _, reason := range slices.Sorted(maps.Keys(p.report.waiting)) {
		t := p.report.waiting[reason]
		reasons = append(reasons, reason+": "+FormatExample(t.example, t.count))
	}
	return strings.Join(reasons, "; ")
}

// Notes returns descriptions of the files that the poll skipped, with the reasons.
func (p *Poll) Notes() (notes []string) {
	note := func(text string, t tally) {
		if t.count > 0 && text != "" {
			notes = append(notes, text+": "+FormatExample(t.example, t.count))
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(p.report.known)) {
		note(remarkMessages[reason], p.report.known[reason])
	}
	l := p.listing
	for _, f := range l.Files {
		delete(l.unmatched, f.Path) // another pattern matches it
	}
	if len(l.Files) >= l.limit*4/5 {
		notes = append(notes, fmt.Sprintf("%d files match, and the trigger stops above %d: move old files elsewhere, or narrow the pattern", len(l.Files), l.limit))
	}
	var unmatched tally
	for name := range l.unmatched {
		unmatched.add(name)
	}
	note("skips files that do not match", unmatched)
	note("skips excluded, temporary and system names", l.excluded)
	note("skips folders that it has no permission to read", l.unreadable)
	note("cannot read files that may have changed", p.report.unreadable)
	return notes
}

// FormatExample describes count files by one example, as in "a.csv and 2 more".
func FormatExample(example string, count int) string {
	if example = strings.ReplaceAll(Printable(example), "\n", `\n`); count == 1 {
		return example
	}
	return fmt.Sprintf("%s and %d more", example, count-1)
}

// Printable returns path with invalid UTF-8 replaced.
func Printable(path string) string { return strings.ToValidUTF8(path, "\uFFFD") }
