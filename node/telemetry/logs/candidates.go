package logs

import (
	"context"
	"slices"

	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// Candidates returns those of q.Runs that may have an entry that matches q, in their order, and the
// number of nodes that did not respond. It sends one request to each node, however many runs there are.
func (l *Journals) Candidates(ctx context.Context, q journal.Query) (runs []string, unresponsive int, err error) {
	if len(q.Runs) == 0 {
		return nil, 0, nil
	}
	q.RunID = q.Runs[0] // a node that ignores Runs reads this one, and rules out none
	q.Limit = 1
	q.Timeout = queryTimeout / 2
	peers := l.Peers()
	wait := l.queryPeers(ctx, q, peers, queryTimeout)
	local, err := l.QueryLocal(ctx, q)
	pages := wait()
	if err != nil {
		return nil, 0, err
	}
	unresponsive = len(peers) - len(pages)
	pages[l.Node] = local
	ruledOutBy := map[string]int{}
	for _, page := range pages {
		for _, run := range page.Unmatched {
			ruledOutBy[run]++
		}
	}
	isRuledOut := func(run string) bool { return ruledOutBy[run] == len(pages) }
	return slices.DeleteFunc(slices.Clone(q.Runs), isRuledOut), unresponsive, nil
}
