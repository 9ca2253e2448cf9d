package bind

import "github.com/coflux-mesh/coflux/consensus/state"

// ByName splits arguments that were given for one signature into those that keep their positions in
// another, and the rest, by name. An argument whose parameter no longer exists keeps its old name,
// which [Arguments] refuses.
func ByName(from, to state.Signature, arguments []Argument) (positional []Argument, named map[string]Argument) {
	oldNames, newNames := from.Names(), to.Names()
	if from == to || !to.HasNames() || len(arguments) > len(oldNames) {
		return arguments, nil
	}
	positions, kept := from.Positions(to), 0
	for kept < len(arguments) && positions[kept] == kept {
		kept++
	}
	named = map[string]Argument{}
	for i := kept; i < len(arguments); i++ {
		name := oldNames[i]
		if positions[i] >= 0 {
			name = newNames[positions[i]]
		}
		named[name] = arguments[i]
	}
	return arguments[:kept], named
}
