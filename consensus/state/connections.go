package state

import "iter"

// ClientSession is the Session of an execution that runs in a connected client: the root of a
// run whose calls come from outside the mesh. No session has this ID.
const ClientSession = "client"

// Connection records that a client may add calls to a run, until it stops renewing the row.
type Connection struct {
	rowCommon
	Run string `codec:"r"`
	// ExpiresAt is the log time at which the run ends, in milliseconds.
	ExpiresAt int64 `codec:"x"`
}

func (*Connection) table() Table  { return TableConnections }
func (c *Connection) key() string { return c.Run }

// Root returns the ID of the execution that represents the client.
func (c *Connection) Root() ExecutionID { return ExecutionID{Run: c.Run, Step: 1, Attempt: 1} }

// Connection returns the connection of a run, or nil if it has none.
func (v *View) Connection(run string) *Connection {
	return getRow[*Connection](v, TableConnections, "id", run)
}

// ConnectionsByExpiry walks all connections, starting with the one that expires first.
func (v *View) ConnectionsByExpiry() iter.Seq[*Connection] {
	return walk[*Connection](v, TableConnections, "expiry", "", "")
}
