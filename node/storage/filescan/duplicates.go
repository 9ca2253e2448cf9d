package filescan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
)

// outputDirectories are common names of the directories to which workflows move their input.
var outputDirectories = []string{"archive", "archived", "complete", "completed", "done", "error", "errors", "failed", "finished", "imported", "processed", "rejected"}

// inOutputDirectory reports whether a workflow may have moved f to its location: a directory below
// the pattern's base directory is one of outputDirectories, or is nested in a directory with the
// same name, as in old/old/a.csv but not in 2026/12/12/a.csv.
func inOutputDirectory(f File) (output, nested bool) {
	names := strings.Split(strings.ToLower(f.Path[f.root:]), "/")
	names = names[:len(names)-1]
	for i, name := range names {
		output = output || slices.Contains(outputDirectories, name)
		nested = nested || slices.Contains(names[:i], name) && strings.ContainsFunc(name, unicode.IsLetter)
	}
	return output || nested, nested
}

// history indexes the files that have triggered runs.
type history struct {
	contents map[digest]bool
	// removedAt maps each digest to the log time of the latest poll at which a file with that
	// content was found to be missing. Files that were delivered to an output directory do not
	// count.
	removedAt map[digest]int64
	// signatures holds each signature (see record) with its digest, which may be unknown.
	// anySignature holds the signatures without digests.
	signatures   map[signatureKey]bool
	anySignature map[uint32]bool
}

type signatureKey struct {
	signature uint32
	content   digest
}

func (m *State) history(present map[identity]bool, now int64) history {
	h := history{map[digest]bool{}, map[digest]int64{}, map[signatureKey]bool{}, map[uint32]bool{}}
	for id, r := range m.records {
		if m.isProcessed(id) {
			h.contents[r.processed], h.signatures[signatureKey{r.signature, r.processed}], h.anySignature[r.signature] = true, true, true
			if !present[id] && r.remark != remarkDeliveredToOutput {
				h.removedAt[r.processed] = max(h.removedAt[r.processed], cmp.Or(-m.stamps[id], now))
			}
		}
	}
	return h
}

// moved reports whether a file with the same size and modification time has triggered a run, and is
// not known to have different content.
func (h history) moved(r record) bool {
	return h.signatures[signatureKey{r.signature, r.latest}] || h.signatures[signatureKey{signature: r.signature}] || !r.latest.known() && h.anySignature[r.signature]
}

// dropDuplicates computes the digests of the ready files, and removes the files that need no run.
func (p *Poll) dropDuplicates() {
	if len(p.Ready) == 0 {
		return
	}
	h := p.state.history(p.present, p.now)
	for i := range p.Ready {
		g := &p.Ready[i]
		count := len(g.Files)
		g.Files = slices.DeleteFunc(g.Files, func(f File) bool { return !p.hash(f) })
		if len(g.Files) < count && (g.Marked || p.source.Batch != 0 && p.NextPollDelay == time.Millisecond) {
			*g = Group{} // a batch would be incomplete
		}
		g.Files = slices.DeleteFunc(g.Files, func(f File) bool { return p.isDuplicate(f, h) })
	}
}

// hash computes the digest of a ready file, and reports whether a run can be started for the file
// now. Without identity="content" the digest is optional, so that large or unreadable files do not
// delay runs.
func (p *Poll) hash(f File) bool {
	id := fileIdentity(f)
	r := p.state.records[id]
	if r.latest.known() && r.version == versionHash(f) {
		return true
	}
	d, err := p.hasher.digest(f, hashTimeLimit)
	switch {
	case err == nil:
		r.latest, r.version = d, versionHash(f)
		p.state.records[id] = r
	case errors.Is(err, errChanged):
		return false
	case !p.source.ByContent:
	case errors.Is(err, errHashTimeout):
		p.pollAgainIn(1)
		return false
	default:
		if p.Err == nil {
			p.Err = fmt.Errorf("cannot read %s: %w", Printable(f.Path), err)
		}
		return false
	}
	return true
}

// isDuplicate reports whether a ready file needs no run, and if so records it as processed.
func (p *Poll) isDuplicate(f File, h history) bool {
	id := fileIdentity(f)
	r := p.state.records[id]
	skip, known := true, p.state.isProcessed(id)
	output, nested := inOutputDirectory(f)
	// A move in S3, or a move by copying and deleting, gives the file a new modification time.
	// Equal content alone does not prove a move, because a sender may deliver the same content
	// again: the other file must have disappeared since this one appeared.
	copied := f.Size > 0 && r.latest.known() && (h.removedAt[r.latest] >= r.since || nested && h.contents[r.latest])
	switch {
	case known && r.latest == r.processed:
	case p.source.ByContent && h.contents[r.latest]:
		r.remark = remarkDuplicate
	case !known && output && (h.moved(r) || copied):
		r.remark = remarkMoved
	case p.source.ByContent && p.pending[r.latest]:
		return true // the next poll determines whether a run was started for the other file
	case !known && r.latest.known() && h.signatures[signatureKey{r.signature, r.latest}]:
		r.remark, skip = remarkRepeated, false
	case output:
		r.remark, skip = remarkDeliveredToOutput, false
	default:
		r.remark, skip = remarkNone, false
	}
	if p.state.records[id] = r; skip {
		p.MarkStarted(f)
		p.report.addKnown(f, r.remark)
	} else if p.source.ByContent {
		p.pending[r.latest] = true
	}
	return skip
}
