package deploy

import (
	"bytes"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/rogpeppe/go-internal/diff"
)

// Limits on a comparison: its entries, the files of each entry, and the bytes of all diffs.
const maxCodeChanges, maxDiffFiles, maxDiffBytes = 10, 200, 1 << 20

// runCode is the code that a run used. Its keys are deployment names, or statuses for other code.
type runCode struct {
	view *state.View
	// workflow is the key of the code of its workflow.
	workflow string
	latest   map[string]*state.Execution
	mixed    map[string]bool
}

func newRunCode(v *state.View, run runs.VisibleRun) runCode {
	c := runCode{view: v, latest: map[string]*state.Execution{}, mixed: map[string]bool{}}
	for e := range v.RunExecutions(run.ID, 0) {
		if !run.ShowsExecution(e) || !e.HasStarted() {
			continue
		}
		code, _ := codeVersion(v, e)
		key := code.Deployment
		if key == "" {
			key = "~" + code.Status // no deployment has such a name
		}
		if e.Step == 1 {
			c.workflow = key
		}
		previous := c.latest[key]
		if previous != nil && code.Deployment != "" && previous.Code != e.Code {
			c.mixed[key] = true
		}
		if previous == nil || e.AssignedAt >= previous.AssignedAt {
			c.latest[key] = e
		}
	}
	return c
}

// CodeChanges compares the code of two runs.
func CodeChanges(s *base.Service, w http.ResponseWriter, r *http.Request, q *apitype.CodeChangesQuery) (*apitype.CodeChanges, error) {
	v, run, err := runs.ReadVisibleRun(s, w, r)
	if err != nil {
		return nil, err
	}
	if q.BeforeRunID == "" {
		return nil, base.Invalid("beforeRunId", "required", "beforeRunId is required: the id of the run to compare with")
	}
	otherView, other, err := runs.ReadVisibleRunByID(s, w, r, q.BeforeRunID)
	if err != nil {
		return nil, err
	}
	before, after := newRunCode(otherView, other), newRunCode(v, run)
	pairs := [][2]string{{before.workflow, after.workflow}}
	for _, key := range slices.Sorted(maps.Keys(after.latest)) {
		if before.latest[key] != nil && pairs[0] != [2]string{key, key} {
			pairs = append(pairs, [2]string{key, key})
		}
	}
	doc, budget := &apitype.CodeChanges{MoreChanges: max(0, len(pairs)-maxCodeChanges)}, maxDiffBytes
	for _, keys := range pairs[:len(pairs)-doc.MoreChanges] {
		a, b := before.latest[keys[0]], after.latest[keys[1]]
		change := apitype.CodeChange{Mixed: before.mixed[keys[0]] || after.mixed[keys[1]]}
		var from, to *state.DeployedVersion
		change.Before, from = codeVersion(before.view, a)
		change.After, to = codeVersion(after.view, b)
		change.Same = change.Before.Deployment != "" && change.After.Deployment != "" && a.Code == b.Code
		if !change.Same && from != nil && to != nil {
			if err := addDiffs(r.Context(), s, &change, from, to, &budget); err != nil {
				return nil, err
			}
		}
		doc.Changes = append(doc.Changes, change)
	}
	return doc, nil
}

// addDiffs compares two versions, and subtracts the size of the diffs from budget. It reads each
// bundle twice, so that only the files that differ are held in memory.
func addDiffs(ctx context.Context, s *base.Service, change *apitype.CodeChange, from, to *state.DeployedVersion, budget *int) error {
	change.Environment = !bytes.Equal(from.Environment, to.Environment)
	var paths []string
	read := func() (before, after map[string]bundle.SourceFile, err error) {
		want := func(path string) bool { _, found := slices.BinarySearch(paths, path); return found }
		if before, err = readSource(ctx, s, from, want); err == nil {
			after, err = readSource(ctx, s, to, want)
		}
		return before, after, err
	}
	before, after, err := read()
	if err != nil {
		return err
	}
	all := maps.Clone(before)
	maps.Copy(all, after)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		switch a, b := before[path], after[path]; {
		case a.Digest == b.Digest:
		case !a.Python && !b.Python:
			change.OtherFiles++
		case len(paths) == maxDiffFiles:
			change.MoreFiles++
		default:
			paths = append(paths, path)
		}
	}
	if before, after, err = read(); err != nil {
		return err
	}
	for _, path := range paths {
		file := diffFile(path, before[path], after[path])
		if len(file.Diff) > *budget {
			file.Diff, file.TooLarge = "", true
		}
		*budget -= len(file.Diff)
		change.Files = append(change.Files, file)
	}
	return nil
}

func diffFile(path string, before, after bundle.SourceFile) apitype.FileDiff {
	file := apitype.FileDiff{Path: path, Change: "modified"}
	if !before.Python {
		file.Change = "added"
	} else if !after.Python {
		file.Change = "removed"
	}
	if file.TooLarge = before.Python && before.Text == nil || after.Python && after.Text == nil; !file.TooLarge {
		_, file.Diff, _ = strings.Cut(string(diff.Diff("before", before.Text, "after", after.Text)), "+++ after\n")
	}
	return file
}
