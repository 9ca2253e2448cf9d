package health

import (
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// collection returns what the leader reports about the removal of old values.
func (c checker) collection() apitype.Collection {
	for _, d := range c.Diagnostics.Nodes {
		if d.Collection != nil {
			return *d.Collection
		}
	}
	return apitype.Collection{}
}

// fullDiskRemedy returns the advice for a disk that is filling up.
func (c checker) fullDiskRemedy() string {
	if delay := c.collection().Delay; delay != "" {
		return "free other space on that disk. Keeping less history does not help right now: " + delay
	}
	return "free space on that disk, or keep less history with 'coflux history set'"
}

// collectionProblems reports what delays the removal of old values, and what retention cannot read.
func (c checker) collectionProblems(r *CheckResult) {
	collection := c.collection()
	if collection.Delay != "" {
		r.note(nil, "leave room on the disks until the delay has ended, or start the node if it is offline", "disk space is not freed promptly: %s", collection.Delay)
	}
	for _, h := range collection.Unscanned {
		subject, remedy := (*Subject)(nil), "restore the value from a backup, or replace or delete what holds it"
		if h.RunID != "" {
			subject, remedy = &Subject{Workspace: h.Workspace, RunID: h.RunID}, "the run fails if it reads that value: restore it from a backup, or start a new run"
		}
		r.addFor(subject, remedy, "%s. Files and results that it refers to may be removed", h.Text)
	}
	if shown := len(collection.Unscanned) + len(collection.LostFiles); collection.Omitted > 0 {
		r.note(nil, "resolve these, and check again", "showing %d of %d unreadable values and archive files", shown, shown+collection.Omitted)
	}
	for _, f := range collection.LostFiles {
		rest := ""
		if f.Runs > len(f.RunIDs) {
			rest = fmt.Sprintf(" (%d of %d: check again for the others)", len(f.RunIDs), f.Runs)
		}
		r.addFor(&Subject{Workspace: f.Workspace},
			fmt.Sprintf("restore a backup, or run 'coflux runs delete %s%s'%s. Their values are freed once none of them is left", strings.Join(f.RunIDs, " "), workspaceFlag(f.Workspace), rest),
			"no node has an archive file of workspace %s, so %d of its runs cannot be read", f.Workspace, f.Runs)
	}
}
