package agent

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/secret/mask"
	"github.com/coflux-mesh/coflux/pyexec"
)

// splitValue is a value without its extras (state.Layout), and those extras.
type splitValue struct {
	own    pyexec.Value
	extras []json.RawMessage // without the graph
	graph  string            // the path of the graph, or "" if there is none
	shared bool              // the graph also holds other arguments
}

func splitExtras(v pyexec.Value) (s splitValue) {
	start, end := len(v.References), len(v.References)
	for ; start > 0; start-- {
		f, _ := pyexec.ParseFragment(v.References[start-1])
		layout, _ := state.SplitLayout(f.Metadata)
		if !layout.Extra {
			break
		}
		if layout.Graph && start == len(v.References) {
			s.graph, s.shared, end = f.Path, layout.Shared, end-1
		}
	}
	s.own, s.extras = v, v.References[start:end]
	s.own.References = v.References[:start:start]
	return s
}

// graphExposesSecret reports whether the graph of a value that needs no redaction would expose the
// secret of another argument. A graph that is not shared holds nothing that the value lacks.
func (f Values) graphExposesSecret(m *mask.Masker, s splitValue) (bool, error) {
	if !s.shared {
		return false, nil
	}
	file, err := f.User.Open(s.graph)
	if err != nil {
		return false, fmt.Errorf("open a value's file: %w", err)
	}
	defer file.Close()
	return m.Scan(file)
}

// exactPickle returns the base64-encoded pickle that Python loads for a value, or "" if it has none.
func (f Values) exactPickle(s splitValue) (string, error) {
	if s.graph != "" { // maxScanBytes does not apply, because it may hold fragments of any size
		file, err := f.User.Open(s.graph)
		if err != nil {
			return "", fmt.Errorf("open a value's file: %w", err)
		}
		defer file.Close()
		var text strings.Builder
		encoder := base64.NewEncoder(base64.StdEncoding, &text)
		_, err = io.Copy(encoder, file)
		encoder.Close()
		return text.String(), err
	}
	if last, ok := pickleFragment(&s.own); ok {
		pickled, err := f.read(last.Path)
		return base64.StdEncoding.EncodeToString(pickled), err
	}
	return s.own.Pickled, nil
}

// appendExtras stores the extras of a sealed value, and appends them to its references. Empty extras
// replace the pickles that were removed, so that all indexes remain valid.
func (f Values) appendExtras(ctx context.Context, out *state.Value, s splitValue) error {
	if len(s.extras) == 0 && !s.shared {
		return nil
	}
	extras, err := f.toState(ctx, &pyexec.Value{Type: "inline", References: s.extras})
	if err != nil {
		return err
	}
	empty := state.Reference{Kind: "fragment", Format: "bytes", Metadata: fmt.Appendf(nil, `{"layout":{"extra":true,"shared":%t}}`, s.shared)}
	if empty.BlobKey, _, err = f.Blobs.Put(ctx, bytes.NewReader(nil)); err != nil {
		return fmt.Errorf("store a fragment: %w", err)
	}
	if len(out.References) < len(s.own.References) {
		out.References = append(out.References, empty)
	}
	out.References = append(append(out.References, extras.References...), empty)
	return nil
}
