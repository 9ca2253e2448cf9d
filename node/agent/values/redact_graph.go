package values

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
	"github.com/coflux-mesh/coflux/pyexec/parts"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// splitValue is a value without its extras (state.Layout), and those extras.
type splitValue struct {
	own    protocol.Value
	extras []json.RawMessage // without the graph
	start  int               // the index of the first of them
	graph  string            // the path of the graph, or "" if there is none
	shared bool              // the graph also holds other arguments
}

func splitExtras(v protocol.Value) (s splitValue) {
	start, end := len(v.References), len(v.References)
	for ; start > 0; start-- {
		f, _ := protocol.ParseFragment(v.References[start-1])
		layout, _ := state.SplitLayout(f.Metadata)
		if !layout.Extra {
			break
		}
		if layout.Graph && start == len(v.References) {
			s.graph, s.shared, end = f.Path, layout.Shared, end-1
		}
	}
	s.own, s.extras, s.start = v, v.References[start:end], start
	s.own.References = v.References[:start:start]
	return s
}

// minGraphPartBytes is the size below which a graph repeats a fragment instead of referring to it
// (_Group.MIN_BYTES in _writer.py).
const minGraphPartBytes = 4096

// dropWholePickle removes the first extra if it is a small pickle of the whole value, whose JSON is
// text. Without a graph it would be the exact pickle, which is sealed.
func (s *splitValue) dropWholePickle(text []byte) {
	var ref struct {
		Type  string
		Index int
	}
	if s.graph == "" || len(s.extras) == 0 || json.Unmarshal(text, &ref) != nil || ref.Type != "ref" || ref.Index != s.start {
		return
	}
	if f, _ := protocol.ParseFragment(s.extras[0]); f.Size < minGraphPartBytes && !parts.NeedsJoin(f.Metadata) {
		s.extras, s.start = s.extras[1:], s.start+1
	}
}

// graphExposesSecret reports whether the graph of a value that needs no redaction would expose the
// secret of another argument. A graph that is not shared holds nothing that the value lacks.
func (f Store) graphExposesSecret(m *mask.Masker, s splitValue) (bool, error) {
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
func (f Store) exactPickle(s splitValue) (string, error) {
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
func (f Store) appendExtras(ctx context.Context, out *state.Value, s splitValue) error {
	if len(s.extras) == 0 && !s.shared {
		return nil
	}
	extras, err := f.ToState(ctx, &protocol.Value{Type: "inline", References: s.extras})
	if err != nil {
		return err
	}
	empty := state.Reference{Kind: "fragment", Format: "bytes", Metadata: fmt.Appendf(nil, `{"layout":{"extra":true,"shared":%t}}`, s.shared)}
	if empty.BlobKey, _, err = f.Blobs.Put(ctx, bytes.NewReader(nil)); err != nil {
		return fmt.Errorf("store a fragment: %w", err)
	}
	for len(out.References) < s.start {
		out.References = append(out.References, empty)
	}
	out.References = append(append(out.References, extras.References...), empty)
	return nil
}

// joinParts makes the fragments of a redacted value self-contained. Clients do not get its graph,
// without which older ones cannot load parts.
func (f Store) joinParts(ctx context.Context, v *state.Value) error {
	fragments := make([]parts.Fragment, len(v.References))
	for i, r := range v.References {
		fragments[i] = parts.Fragment{Format: r.Format, Source: r.BlobKey, Metadata: r.Metadata}
	}
	own, _ := v.SplitExtras()
	for i := range own {
		r := &own[i]
		layout, metadata := state.SplitLayout(r.Metadata)
		if len(layout.Parts) == 0 {
			continue
		}
		plan, err := parts.NewPlan(fragments, i)
		if err != nil {
			return err
		}
		if r.BlobKey, r.Size, err = f.storeJoined(ctx, plan); err != nil {
			return fmt.Errorf("store a fragment: %w", err)
		}
		if metadata = metadata[:len(metadata)-1]; bytes.ContainsRune(metadata, ':') {
			metadata = append(metadata, ',')
		}
		key, _ := json.Marshal(layout.Key)
		r.Metadata = fmt.Appendf(metadata, `"layout":{"key":%s}}`, key)
	}
	return nil
}

func (f Store) storeJoined(ctx context.Context, plan parts.Plan) (key string, size int64, err error) {
	open := func(key string) (io.ReadCloser, int64, error) {
		path, err := f.Blobs.Path(ctx, key)
		if err != nil {
			return nil, 0, err
		}
		return parts.OpenFile(path)
	}
	r, w := io.Pipe()
	defer r.Close()
	go func() { w.CloseWithError(plan.Write(w, open)) }()
	return f.Blobs.Put(ctx, r)
}
