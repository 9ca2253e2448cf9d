package archive

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// maxCachedLists and maxCachedListRuns limit the cached run lists of files, to about 60 MB.
const maxCachedLists, maxCachedListRuns = 512, 128 * MaxFileRuns

// Query selects archived runs of a workspace.
type Query struct {
	Workspace string
	// Module and Target name the workflow. An empty Module matches the workflows named Target in
	// all modules. If both are empty, all workflows match.
	Module, Target string
	// Before and BeforeID restrict the query to runs created earlier. Zero means no restriction.
	Before   int64
	BeforeID string
	// Since restricts the query to runs created at or after that time.
	Since int64
	// Outcomes are names of result types. If it is empty, all runs match.
	Outcomes []string
	// Search holds terms that the runs must contain. See ParseSearch.
	Search []string
	Limit  int
}

// Run is an archived run as it appears in lists.
type Run struct {
	Run, Module, Target    string
	CreatedAt, CompletedAt int64
	// Outcome is the name of the type of the root's final result.
	Outcome string
	Steps   int
	RunPreview
	Job
	Costs []Cost
	Owner string
}

// List returns the archived runs that match q, newest first.
func (p *Reader) List(ctx context.Context, v *state.View, q Query) (out []Run, err error) {
	newestFirst := func(a, b Run) int {
		return cmp.Or(cmp.Compare(b.CreatedAt, a.CreatedAt), strings.Compare(b.Run, a.Run))
	}
	for pack, runs := range p.files(ctx, v, q, &err) {
		if len(out) >= q.Limit && pack.Last < out[q.Limit-1].CreatedAt {
			break // the remaining files are even older
		}
		prevLen := len(out)
		for i := range runs {
			if q.matches(&runs[i]) {
				out = append(out, runs[i])
			}
		}
		if len(out) > prevLen {
			slices.SortFunc(out, newestFirst)
			out = out[:min(len(out), q.Limit)]
		}
	}
	return out, err
}

// Each returns an iterator over the archived runs that match q, ignoring q.Limit. It starts with
// the newest file and, within each file, with the newest run.
func (p *Reader) Each(ctx context.Context, v *state.View, q Query) iter.Seq2[*Run, error] {
	return func(yield func(*Run, error) bool) {
		var err error
		for _, runs := range p.files(ctx, v, q, &err) {
			for i := len(runs) - 1; i >= 0; i-- {
				if q.matches(&runs[i]) && !yield(&runs[i], nil) {
					return
				}
			}
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

// files returns an iterator over the files that may contain runs matching q, each with its
// candidate runs. It stops at the first error and stores it in *err.
func (p *Reader) files(ctx context.Context, v *state.View, q Query, err *error) iter.Seq2[*state.Pack, []Run] {
	return func(yield func(*state.Pack, []Run) bool) {
		for pack := range v.PacksByWorkspace(q.Workspace) {
			if pack.Last < q.Since {
				return // the remaining files are even older
			}
			if pack.Runs == "" || q.Before > 0 && pack.First > q.Before || !q.mayMatch(pack.Targets) {
				continue
			}
			if *err = ctx.Err(); *err != nil {
				return
			}
			var found map[string]bool
			if len(q.Search) > 0 || len(q.Outcomes) > 0 && !p.lists.Contains(pack.BlobKey) {
				if found, *err = p.matchingRuns(ctx, v, pack, &q); *err != nil {
					return
				}
				if len(found) == 0 {
					continue
				}
			}
			var runs []Run
			if runs, *err = p.list(ctx, pack); *err != nil {
				return
			}
			if pack.Count() < len(runs) || found != nil { // the other runs were removed or restored, or do not match
				runs = slices.DeleteFunc(slices.Clone(runs), func(r Run) bool { return found != nil && !found[r.Run] || !pack.Has(r.Run) })
			}
			if !yield(pack, runs) {
				return
			}
		}
	}
}

// mayMatch reports whether a file with runs of the given workflows can contain runs that match q.
// An empty list means that the file has too many workflows to list.
func (q *Query) mayMatch(workflows []string) bool {
	return q.Target == "" || len(workflows) == 0 || slices.ContainsFunc(workflows, func(name string) bool {
		module, target, _ := strings.Cut(name, "/")
		return target == q.Target && (q.Module == "" || module == q.Module)
	})
}

func (q *Query) matches(r *Run) bool {
	return (q.Target == "" || r.Target == q.Target && (q.Module == "" || r.Module == q.Module)) && r.CreatedAt >= q.Since &&
		(q.Before == 0 || r.CreatedAt < q.Before || r.CreatedAt == q.Before && r.Run < q.BeforeID) &&
		(len(q.Outcomes) == 0 || slices.Contains(q.Outcomes, r.Outcome))
}

// Search returns the IDs of the runs in a file that contain all terms.
func (p *Reader) Search(ctx context.Context, v *state.View, pack *state.Pack, terms []string) (map[string]bool, error) {
	return p.matchingRuns(ctx, v, pack, &Query{Search: terms})
}

// Find returns a run of a pack.
func (p *Reader) Find(ctx context.Context, pack *state.Pack, id string) (Run, error) {
	runs, err := p.list(ctx, pack)
	for i := range runs {
		if runs[i].Run == id {
			return runs[i], nil
		}
	}
	return Run{}, cmp.Or(err, fmt.Errorf("archive file %s does not contain run %s", pack.ID, id))
}

// list is like Directory, and caches the result.
func (p *Reader) list(ctx context.Context, pack *state.Pack) ([]Run, error) {
	runs, err := p.Directory(ctx, pack)
	if err != nil || p.lists.Contains(pack.BlobKey) {
		return runs, err
	}
	total := len(runs)
	for _, cached := range p.lists.Values() {
		total += len(cached)
	}
	for total > maxCachedListRuns && p.lists.Len() > 0 {
		_, oldest, _ := p.lists.RemoveOldest()
		total -= len(oldest)
	}
	p.lists.Add(pack.BlobKey, runs)
	return runs, nil
}

// Directory returns the runs in a file, without their rows. Some may have left the pack.
func (p *Reader) Directory(ctx context.Context, pack *state.Pack) ([]Run, error) {
	if runs, ok := p.lists.Get(pack.BlobKey); ok {
		return runs, nil
	}
	path, err := p.filePath(ctx, pack.BlobKey)
	if err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read the archive file: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("read the archive file: %w", err)
	}
	reader, err := openFile(f, info.Size())
	if err != nil {
		return nil, err
	}
	runs, interned := make([]Run, 0, len(reader.runs)), map[string]string{}
	intern := func(text string) string { // most runs have the same workflow and the same outcome
		if cached, ok := interned[text]; ok {
			return cached
		}
		interned[text] = text
		return text
	}
	for _, s := range reader.Runs() {
		runPreview := s.RunPreview
		runPreview.Arguments, runPreview.Error, runPreview.By, runPreview.Schedule = intern(runPreview.Arguments), intern(runPreview.Error), intern(runPreview.By), intern(runPreview.Schedule)
		for i := range s.Costs {
			c := &s.Costs[i]
			c.Task, c.Node, c.SlowImport = intern(c.Task), intern(c.Node), intern(c.SlowImport)
		}
		runs = append(runs, Run{Run: s.Run, Module: intern(s.Module), Target: intern(s.Target), CreatedAt: s.CreatedAt, CompletedAt: s.CompletedAt,
			Outcome: intern(s.Outcome), Steps: s.Steps, RunPreview: runPreview, Job: s.Job, Costs: s.Costs, Owner: intern(s.Owner)})
	}
	return runs, nil
}
