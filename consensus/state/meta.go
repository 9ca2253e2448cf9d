package state

// Meta is the single row that describes the state itself.
type Meta struct {
	rowCommon
	// Index is the index of the last applied effects entry. It is the application's only index.
	Index uint64 `codec:"i"`
	// Time is the log time in milliseconds. It increases with every entry, and is set back only
	// after the rows have been prepared for that (scheduler.Rewind).
	Time int64 `codec:"t"`
}

func (*Meta) table() Table  { return TableMeta }
func (m *Meta) key() string { return "meta" }

// Meta returns the state's metadata row.
func (v *View) Meta() *Meta { return getRow[*Meta](v, TableMeta, "id", "meta") }
