package state

import "iter"

// CodeMove lets the steps of started runs go from one version of deployed code to another. It lasts
// while both are retained.
type CodeMove struct {
	rowCommon
	Workspace string `codec:"w"`
	// From and To are code IDs.
	From string `codec:"f"`
	To   string `codec:"t"`
	// Withdrawn means that all steps move. Otherwise only retries do, in runs whose workflow has To.
	Withdrawn bool `codec:"x,omitempty"`
	// Changes lists the functions of From that are declared differently in To.
	Changes []FunctionChange `codec:"c,omitempty"`
}

// FunctionChange describes how the declaration of a function differs in other code. The field names
// are part of the wire format of scheduler requests and must not change.
type FunctionChange struct {
	Module, Name string
	// Missing means that the other code lacks it, or has it as the other TargetType.
	Missing bool `codec:",omitempty"`
	// Once, Cache and Parameters report which parts differ.
	Once       bool `codec:",omitempty"`
	Cache      bool `codec:",omitempty"`
	Parameters bool `codec:",omitempty"`
	// If the parameters differ, Signature has the other ones, and Retyped those with another type.
	Signature Signature `codec:",omitempty"`
	Retyped   []string  `codec:",omitempty"`
}

func (*CodeMove) table() Table  { return TableCodeMoves }
func (m *CodeMove) key() string { return join(m.Workspace, m.From, m.To) }

// ChangeOf returns how a function differs. It is zero if the function is declared alike.
func (m *CodeMove) ChangeOf(module, name string) FunctionChange {
	for _, change := range m.Changes {
		if change.Name == name && change.Module == module {
			return change
		}
	}
	return FunctionChange{}
}

// CodeMove returns the move between two code IDs, or nil if there is none.
func (v *View) CodeMove(workspace, from, to string) *CodeMove {
	return getRow[*CodeMove](v, TableCodeMoves, "id", join(workspace, from, to))
}

// CodeMoves walks the moves of a workspace, or those from one code ID.
func (v *View) CodeMoves(workspace string, from ...string) iter.Seq[*CodeMove] {
	return walk[*CodeMove](v, TableCodeMoves, "id", join(workspace)+join(from...), "")
}

// Withdrawal returns the move that all steps with some code follow, or nil if there is none.
func (v *View) Withdrawal(workspace, code string) *CodeMove {
	for m := range v.CodeMoves(workspace, code) {
		if m.Withdrawn {
			return m
		}
	}
	return nil
}
