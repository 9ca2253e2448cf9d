package bind

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// withFiles replaces the files in an argument with references, if the parameter accepts files.
func withFiles(p apitype.Parameter, a Argument) (Argument, error) {
	if a.raw == nil || !p.TakesFiles() {
		return a, nil
	}
	w := argumentEncoder{in: a.raw, files: true}
	var out bytes.Buffer
	err := w.value(&out, 0)
	return Argument{raw: a.raw, Text: out.Bytes(), Extra: state.Value{References: w.references}}, err
}

// file writes a reference in place of an object that is an apitype.File, and reports whether it
// did.
func (w *argumentEncoder) file(out *bytes.Buffer, members []member) bool {
	var id string
	if !w.files || len(members) != 1 || members[0].name != "asset" || json.Unmarshal(members[0].value, &id) != nil {
		return false
	}
	fmt.Fprintf(out, `{"type":"ref","index":%d}`, len(w.references))
	w.references = append(w.references, state.Reference{Kind: state.KindAsset, ID: id})
	return true
}
