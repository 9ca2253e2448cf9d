package client

import "context"

// Bound is a concurrency limit and a rate limit, such as "10/m". nil means no limit.
type Bound struct {
	Limit *int    `json:"limit"`
	Rate  *string `json:"rate"`
}

// Limit says how many executions that need a name may run at once, and which do.
type Limit struct {
	// Limit that holds now, null for none. A name with braces, such as customer:{id}, stands for many, each with this limit.
	Limit *int `json:"limit"`
	// Rate is how many may start in a time, such as 10/m, null for any number.
	Rate     *string         `json:"rate"`
	Declared []DeclaredLimit `json:"declared"` // by the code that is served
	Set      *SetLimit       `json:"set"`      // by a person, instead of what is declared
	Running  []RunningLimit  `json:"running"`
	Waiting  int             `json:"waiting"` // queued executions that need it; at most 10000 are counted
	// Bound repeats Limit and Rate. [Client.Concurrency] sets it.
	Bound Bound `json:"-"`
}

// DeclaredLimit is what a target declares: a limit or a rate, the other is nil.
type DeclaredLimit struct {
	Module string  `json:"module"`
	Target string  `json:"target"`
	Limit  *int    `json:"limit"`
	Rate   *string `json:"rate"`
	// Bound repeats Limit and Rate. [Client.Concurrency] sets it.
	Bound Bound `json:"-"`
}

// SetLimit is what a person has set: a limit or a rate, the other is nil.
type SetLimit struct {
	Limit *int    `json:"limit"`
	Rate  *string `json:"rate"`
	SetAt int64   `json:"setAt"`
	SetBy *string `json:"setBy"`
	// Bound repeats Limit and Rate. [Client.Concurrency] sets it.
	Bound Bound `json:"-"`
}

// RunningLimit is an execution that runs and needs the name.
type RunningLimit struct {
	ExecutionID string `json:"executionId"`
	Module      string `json:"module"`
	Target      string `json:"target"`
	AssignedAt  int64  `json:"assignedAt"`
}

// Concurrency lists the limits of a workspace by the names that executions need.
func (c *Client) Concurrency(ctx context.Context, workspace string) (Document[map[string]Limit], error) {
	doc, err := read[map[string]Limit](ctx, c, topic("workspaces", workspace, "concurrency"), nil)
	for name, l := range doc.Value {
		l.Bound = Bound{l.Limit, l.Rate}
		for i, d := range l.Declared {
			l.Declared[i].Bound = Bound{d.Limit, d.Rate}
		}
		if l.Set != nil {
			l.Set.Bound = Bound{l.Set.Limit, l.Set.Rate}
		}
		doc.Value[name] = l
	}
	return doc, err
}

// SetConcurrency sets how many executions that need a name may run at once.
func (c *Client) SetConcurrency(ctx context.Context, workspace, name string, limit int) error {
	return c.change(ctx, "/api/set_concurrency", map[string]any{"workspaceId": workspace, "name": name, "limit": limit}, nil)
}

// SetRate sets how many executions that need a name may start in a time, such as 10/m.
func (c *Client) SetRate(ctx context.Context, workspace, name, rate string) error {
	return c.change(ctx, "/api/set_concurrency", map[string]any{"workspaceId": workspace, "name": name, "rate": rate}, nil)
}

// ClearConcurrency has the limit hold again that the code declares.
func (c *Client) ClearConcurrency(ctx context.Context, workspace, name string) error {
	return c.change(ctx, "/api/clear_concurrency", map[string]any{"workspaceId": workspace, "name": name}, nil)
}
