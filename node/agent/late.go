package agent

import "github.com/coflux-mesh/coflux/scheduler"

// The value of a call with once= or restart=False is delivered even if its attempt has been abandoned,
// or its session lost, because it shows that the call has had its effect (node/RULES.md 20).
// onceClaims decides which value that is, and reporter delivers it.

// dropRequestsLocked discards the requests of a lost session, except for the lasting ones. The caller
// must hold mu.
func (a *Agent) dropRequestsLocked() {
	for id, q := range a.requests {
		if q.lasting != nil {
			q.done = nil
			continue
		}
		if q.persisted {
			a.Results.drop(q.session, id)
		}
		delete(a.requests, id)
	}
}

// adoptRequestsLocked makes the remaining requests those of the current session, because a worker may
// speak only for that. The caller must hold mu.
func (a *Agent) adoptRequestsLocked() {
	for _, q := range a.requests {
		adopted := *q.lasting
		adopted.Session = a.session
		q.body, _ = scheduler.EncodeRequest(&adopted) // it has been encoded before
	}
}
