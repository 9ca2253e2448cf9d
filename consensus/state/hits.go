package state

import "iter"

// Hit records a request that created nothing, because the caller was given an existing result: a
// call whose run had an execution with the same memo key, or a question whose run had an input with
// the same key.
type Hit struct {
	rowCommon
	// Parent is the calling execution, and Request the number of the call among its requests.
	// Together they are the cause.
	Parent  string `codec:"p"`
	Request int64  `codec:"q"`
	// Execution is the execution that was reused, or "" if an input was reused.
	Execution string `codec:"e"`
	Group     *int   `codec:"g,omitempty"`
	// Input is the input that was reused, or "" if an execution was reused.
	Input string `codec:"i,omitempty"`
}

func (*Hit) table() Table  { return TableHits }
func (h *Hit) key() string { return join(h.Parent) + be8(h.Request) }

// Hit returns the hit for the given request of an execution, or nil if that request was not a hit.
func (v *View) Hit(parent ExecutionID, request int64) *Hit {
	return getRow[*Hit](v, TableHits, "id", join(parent.String())+be8(request))
}

// HitsByExecution walks the hits that returned the given execution to their callers.
func (v *View) HitsByExecution(id ExecutionID) iter.Seq[*Hit] {
	return walk[*Hit](v, TableHits, "execution", join(id.String()), "")
}

// Hits walks the hits of an execution's calls, in the order of its requests.
func (v *View) Hits(parent ExecutionID) iter.Seq[*Hit] {
	return walk[*Hit](v, TableHits, "id", join(parent.String()), "")
}
