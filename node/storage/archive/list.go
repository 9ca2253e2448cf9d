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

// maxLists is the number of files whose lists of runs stay in memory. It is enough for 100,000 runs and more: about 40 MB.
const maxLists = 128

// Query asks for archived runs of a workspace.
type Query struct {
	Workspace string
	// Module and Target name the workflow. If Module is empty, the query is for the workflows of all modules with that name, and if both are empty, for
	// all workflows.
	Module, Target string
	// Before and BeforeID restrict the query to runs that were created before. 0 stands for all.
	Before   int64
	BeforeID string
	// Since restricts the query to runs that were created then or later.
	Since int64
	// Outcomes are names of types of results. If there are none, the query is for all runs.
	Outcomes []string
	// Search has words that the runs must have: see ParseSearch.
	Search []string
	Limit  int
}

// Run is an archived run as lists show it.
type Run struct {
	Run, Module, Target    string
	CreatedAt, CompletedAt int64
	// Outcome is the name of the type of the root's final result.
	Outcome string
	Steps   int
	Brief
	Costs  []Cost
	Person string
}

// List returns archived runs, the newest first.
func (p *Reader) List(ctx context.Context, v *state.View, q Query) (out []Run, err error) {
	newer := func(a, b Run) int {
		return cmp.Or(cmp.Compare(b.CreatedAt, a.CreatedAt), strings.Compare(b.Run, a.Run))
	}
	for at, runs := range p.files(ctx, v, q, &err) {
		if len(out) >= q.Limit && at.Last < out[q.Limit-1].CreatedAt {
			break // the others are older still
		}
		before := len(out)
		for i := range runs {
			if q.matches(&runs[i]) {
				out = append(out, runs[i])
			}
		}
		if len(out) > before {
			slices.SortFunc(out, newer)
			out = out[:min(len(out), q.Limit)]
		}
	}
	return out, err
}

// Each walks the archived runs of a query, whatever its limit. It starts with the newest file and, within each file, with the newest run.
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

// files walks the files that may have runs of a query, with all runs that are to be read from them. It ends at the first error.
func (p *Reader) files(ctx context.Context, v *state.View, q Query, err *error) iter.Seq2[*state.Pack, []Run] {
	return func(yield func(*state.Pack, []Run) bool) {
		for at := range v.PacksOf(q.Workspace) {
			if at.Last < q.Since {
				return // the others are older still
			}
			if at.Runs == "" || q.Before > 0 && at.First > q.Before || !q.among(at.Targets) {
				continue
			}
			if *err = ctx.Err(); *err != nil {
				return
			}
			var found map[string]bool
			if len(q.Search) > 0 || len(q.Outcomes) > 0 && !p.lists.Contains(at.BlobKey) {
				if found, *err = p.matching(ctx, v, at, &q); *err != nil {
					return
				}
				if len(found) == 0 {
					continue
				}
			}
			var runs []Run
			if runs, *err = p.list(ctx, at.BlobKey); *err != nil {
				return
			}
			if at.Count() < len(runs) || found != nil { // the others were removed or restored, or are not asked for
				runs = slices.DeleteFunc(slices.Clone(runs), func(r Run) bool { return found != nil && !found[r.Run] || !at.Has(r.Run) })
			}
			if !yield(at, runs) {
				return
			}
		}
	}
}

// among tells whether a file with runs of these workflows can have runs of the query. No workflows stand for too many to list.
func (q *Query) among(workflows []string) bool {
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

// list reads the runs that are in a file, without their rows.
func (p *Reader) list(ctx context.Context, key string) ([]Run, error) {
	if runs, ok := p.lists.Get(key); ok {
		return runs.([]Run), nil
	}
	path, err := p.blobs.Path(ctx, key)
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
	runs, same := make([]Run, 0, len(reader.runs)), map[string]string{}
	once := func(text string) string { // most runs have the same workflow and the same outcome
		if known, ok := same[text]; ok {
			return known
		}
		same[text] = text
		return text
	}
	for _, s := range reader.Runs() {
		b := s.Brief
		b.Arguments, b.Error, b.By, b.Schedule = once(b.Arguments), once(b.Error), once(b.By), once(b.Schedule)
		for i := range s.Costs {
			c := &s.Costs[i]
			c.Task, c.Node = once(c.Task), once(c.Node)
		}
		runs = append(runs, Run{Run: s.Run, Module: once(s.Module), Target: once(s.Target), CreatedAt: s.CreatedAt, CompletedAt: s.CompletedAt,
			Outcome: once(s.Outcome), Steps: s.Steps, Brief: b, Costs: s.Costs, Person: once(s.Person)})
	}
	p.lists.Add(key, runs)
	return runs, nil
}
