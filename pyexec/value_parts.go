package pyexec

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/coflux-mesh/coflux/pyexec/parts"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

// deliverValue returns a value in a form that the process can read.
func (e *executor) deliverValue(v protocol.Value) (protocol.Value, error) {
	if v.Secret && e.host != nil {
		e.host.hasSecretValue.Store(true)
	}
	v, err := e.shareValue(v)
	if err != nil || !e.server.py.thirdParty {
		return v, err
	}
	return e.joinParts(v)
}

// joinParts replaces each fragment that has parts with a self-contained pickle. The extras remain:
// other packages ignore them, and ours needs them for the exact types if it runs as an adapter.
func (e *executor) joinParts(v protocol.Value) (protocol.Value, error) {
	fragments := make([]parts.Fragment, len(v.References))
	for i, raw := range v.References {
		f, _ := protocol.ParseFragment(raw)
		fragments[i] = parts.Fragment{Format: f.Format, Source: f.Path, Metadata: f.Metadata}
	}
	v.References = slices.Clone(v.References)
	for i, f := range fragments {
		if !parts.NeedsJoin(f.Metadata) {
			continue
		}
		joined := protocol.Fragment{Format: f.Format, Metadata: withoutLayout(f.Metadata)}
		plan, err := parts.NewPlan(fragments, i)
		if err == nil {
			joined.Path, joined.Size, err = e.writeJoined(plan)
		}
		if err == nil {
			v.References[i], err = joined.Reference()
		}
		if err != nil {
			return v, fmt.Errorf("cannot convert a value for this node's adapter: %w", err)
		}
	}
	return v, nil
}

// withoutLayout removes the layout from a fragment's metadata, which must be a JSON object.
func withoutLayout(metadata []byte) []byte {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(metadata, &members)
	delete(members, "layout")
	metadata, _ = json.Marshal(members)
	return metadata
}

// writeJoined writes a joined pickle to a file that is removed with the shared files.
func (e *executor) writeJoined(plan parts.Plan) (path string, size int64, err error) {
	path = filepath.Join(e.pool.dirs.area.Dir, "lent-"+workdir.RandomName())
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o400)
	if err != nil {
		return "", 0, err
	}
	if err = plan.Write(file, parts.OpenFile); err == nil {
		size, err = file.Seek(0, io.SeekCurrent)
	}
	if err == nil && e.pool.dirs.area.User != nil {
		err = file.Chmod(0o444)
	}
	err = errors.Join(err, file.Close())
	e.mu.Lock()
	defer e.mu.Unlock()
	if err != nil || e.dead {
		return path, size, errors.Join(err, os.Remove(path))
	}
	e.shared = append(e.shared, path)
	return path, size, nil
}
