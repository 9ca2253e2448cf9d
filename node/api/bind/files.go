package bind

import (
	"encoding/json"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// maxFiles is more than fit into any body but a webhook's, which is refused if it has a single file.
const maxFiles = 100_000

// withFiles replaces the files in an argument with references, if the parameter accepts files.
func withFiles(p apitype.Parameter, a Argument) (Argument, error) {
	if a.raw == nil || !p.TakesFiles() {
		return a, nil
	}
	w := argumentEncoder{in: a.raw, files: true}
	encoded, err := w.encode()
	return Argument{raw: a.raw, Text: encoded, Extra: state.Value{References: w.references}}, err
}

// file writes a reference in place of an object that is an apitype.File, and reports whether it
// did.
func (w *argumentEncoder) file(out output, members []member) bool {
	if !w.files || len(members) != 1 || members[0].name != "asset" || len(w.references) == maxFiles {
		return false
	}
	w.pos = int(members[0].value)
	w.skip()
	var id string
	if json.Unmarshal(w.in[members[0].value:w.pos], &id) != nil {
		return false
	}
	fmt.Fprintf(out, `{"type":"ref","index":%d}`, len(w.references))
	w.references = append(w.references, state.Reference{Kind: state.KindAsset, ID: id})
	return true
}
