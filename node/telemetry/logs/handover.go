package logs

import (
	"context"
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// identity identifies an entry. All copies of the entry share it.
type identity struct {
	origin string
	seq    uint64
}

// HandOver copies the entries of this node's journal to the nodes that will hold them once this
// node has left. A retry copies only what is still missing.
func (l *Journals) HandOver(ctx context.Context, leaving func(node string) bool) error {
	runs, err := l.Journal.Runs()
	if err != nil {
		return err
	}
	for _, run := range runs {
		nodes := slices.DeleteFunc(blob.Rank(run, l.Peers()), leaving)
		for _, node := range nodes[:min(len(nodes), replicationFactor-1)] {
			if err := l.handOverRun(ctx, run, node); err != nil {
				return fmt.Errorf("node %s: %w", node, err)
			}
		}
	}
	return nil
}

func (l *Journals) handOverRun(ctx context.Context, run, node string) error {
	stored := map[identity]bool{}
	err := forEachPage(run, func(q journal.Query) (journal.Page, error) { return l.queryRemote(ctx, node, q) }, func(page journal.Page) error {
		for _, e := range page.Entries {
			stored[identity{e.Origin, e.Seq}] = true
		}
		return nil
	})
	if err != nil {
		return err
	}
	return forEachPage(run, func(q journal.Query) (journal.Page, error) { return l.QueryLocal(ctx, q) }, func(page journal.Page) error {
		b := lineBatch{id: fmt.Sprintf("left.%s.%s.%s", l.Node, run, page.Cursor)}
		for _, e := range page.Entries {
			if stored[identity{e.Origin, e.Seq}] {
				continue
			}
			e.RunID = run
			line, err := journal.Encode(e)
			if err != nil {
				return err
			}
			b.lines = append(b.lines, line)
		}
		if len(b.lines) == 0 {
			return nil
		}
		return l.copyTo(ctx, node, b)
	})
}

// forEachPage reads all of a journal's entries for a run, and calls visit for each non-empty page.
func forEachPage(run string, read func(journal.Query) (journal.Page, error), visit func(journal.Page) error) error {
	for q := (journal.Query{RunID: run}); ; {
		page, err := read(q)
		if err == nil && len(page.Entries) > 0 {
			err = visit(page)
		}
		if err != nil || !page.More {
			return err
		}
		q.After = page.Cursor
	}
}
