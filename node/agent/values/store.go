package values

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"golang.org/x/sync/errgroup"
)

// defaultInline is the default maximum size, in bytes, of a value stored in the state; larger
// values become blobs. AdapterInline is the size for third-party adapters, as in Coflux 0.11, and
// MaxInline is the largest that can be configured.
const (
	defaultInline = 4 << 10
	AdapterInline = 100
	MaxInline     = 32 << 10
)

// maxKey and maxPickled limit, in bytes, the data that adapters send with a value in addition to
// its JSON.
const (
	maxKey     = 64
	maxPickled = 4 << 10
)

// BlobStore stores values that are too large for the state. node/storage/blob implements it.
type BlobStore interface {
	// Put stores a blob on enough nodes before it returns.
	Put(ctx context.Context, r io.Reader) (key string, size int64, err error)
	// PutFile is like Put for a whole file. It may adopt a file that the user with the ID owner has
	// offered, instead of copying it.
	PutFile(ctx context.Context, f *os.File, owner int) (key string, size int64, err error)
	// Path returns the path of a local read-only file with the blob's content, fetching it if
	// necessary.
	Path(ctx context.Context, key string) (string, error)
	// Hold protects blobs from garbage collection for a while, as Put does. It returns
	// blob.ErrNotFound if one of them does not exist.
	Hold(ctx context.Context, keys []string) error
}

// Store converts values between Python's representation and the state's.
type Store struct {
	Blobs  BlobStore
	Inline int           // bytes; 0 = defaultInline
	User   *confine.User // the user whose permissions apply when accessing executions' files
}

// Limit returns the maximum size, in bytes, of a value stored in the state.
func (v Store) Limit() int { return cmp.Or(v.Inline, defaultInline) }

// StoreJSON stores JSON-encoded data as a value.
func (v Store) StoreJSON(ctx context.Context, data []byte) (state.Value, error) {
	if len(data) <= v.Limit() {
		return state.Value{Data: data}, nil
	}
	key, size, err := v.Blobs.Put(ctx, bytes.NewReader(data))
	if err != nil {
		return state.Value{}, fmt.Errorf("store a value of %d bytes: %w", len(data), err)
	}
	return state.Value{BlobKey: key, Size: size}, nil
}

// ToState stores a Python value and returns it as a state.Value.
func (v Store) ToState(ctx context.Context, in *protocol.Value) (out state.Value, err error) {
	switch in.Type {
	case "inline":
		out, err = v.StoreJSON(ctx, orNull(in.Value))
	case "file":
		out, err = v.storeFile(ctx, in.Path)
	default:
		return state.Value{Data: []byte("null")}, nil // Coflux 0.11 also treats an unknown type as None
	}
	if err != nil {
		return state.Value{}, err
	}
	out.Key, out.Pickle, out.Canonical, out.Local = in.Key, in.Pickled, in.Canonical, in.Local
	out.Holds = state.NewHolds(in.Holds)
	if len(in.Key) > maxKey || len(in.Canonical) > 2*maxKey || len(in.Pickled) > maxPickled {
		return state.Value{}, fmt.Errorf("a value's key exceeds %d bytes, or its pickled form exceeds %d bytes", maxKey, maxPickled)
	}
	isFragment := func(raw json.RawMessage) bool { return bytes.HasPrefix(raw, []byte(`["fragment"`)) }
	out.References, err = convertReferences(ctx, in.References, isFragment, func(ctx context.Context, i int) (state.Reference, error) {
		ref, err := v.parseReference(ctx, in.References[i])
		if err != nil {
			return ref, fmt.Errorf("reference %d: %w", i, err)
		}
		return ref, nil
	})
	if err != nil {
		return state.Value{}, err
	}
	if n := len(out.References); n > 0 && out.References[n-1].Layout().Graph {
		out.Pickle = "" // it was sent only to be checked for secrets
	}
	return out, nil
}

// maxParallelFragments is the number of a value's fragments that are stored or fetched concurrently.
const maxParallelFragments = 8

// convertReferences calls convert with the index of each reference, and returns the results in
// order. The calls are concurrent if there are several fragments, since those wait for I/O.
func convertReferences[In, Out any](ctx context.Context, in []In, isFragment func(In) bool, convert func(context.Context, int) (Out, error)) (_ []Out, err error) {
	if len(in) == 0 {
		return nil, nil
	}
	out := make([]Out, len(in))
	var fragments []int
	for i := range in {
		if len(in) > 1 && isFragment(in[i]) {
			fragments = append(fragments, i)
		} else if out[i], err = convert(ctx, i); err != nil {
			return nil, err
		}
	}
	if len(fragments) == 0 {
		return out, nil
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelFragments)
	for _, i := range fragments {
		group.Go(func() (err error) {
			out[i], err = convert(ctx, i)
			return err
		})
	}
	return out, group.Wait()
}

// owner returns the ID of the user that owns the files of executions.
func (v Store) owner() int {
	if v.User == nil {
		return os.Geteuid()
	}
	return v.User.UID
}

func (v Store) storeFile(ctx context.Context, path string) (state.Value, error) {
	f, err := v.User.Open(path)
	if err != nil {
		return state.Value{}, fmt.Errorf("open a value's file: %w", err)
	}
	defer f.Close()
	head := make([]byte, v.Limit()+1)
	n, err := io.ReadFull(f, head)
	if err == io.ErrUnexpectedEOF || err == io.EOF {
		return state.Value{Data: orNull(head[:n])}, nil
	}
	if err != nil {
		return state.Value{}, fmt.Errorf("read a value's file: %w", err)
	}
	key, size, err := v.Blobs.PutFile(ctx, f, v.owner())
	if err != nil {
		return state.Value{}, fmt.Errorf("store a value: %w", err)
	}
	return state.Value{BlobKey: key, Size: size}, nil
}

func orNull(data []byte) []byte {
	if len(bytes.TrimSpace(data)) == 0 {
		return []byte("null")
	}
	return data
}

// maxMetadata is the maximum size of a fragment's metadata, in bytes.
const maxMetadata = 4 << 10

// storeFragment stores the bytes of a fragment as a blob.
func (v Store) storeFragment(ctx context.Context, in protocol.Fragment) (state.Reference, error) {
	if len(in.Metadata) > maxMetadata || len(in.Format) > maxMetadata {
		return state.Reference{}, fmt.Errorf("a fragment's format or metadata exceeds %d bytes", maxMetadata)
	}
	if string(in.Metadata) == "null" {
		in.Metadata = nil
	}
	f, err := v.User.Open(in.Path)
	if err != nil {
		return state.Reference{}, fmt.Errorf("open a fragment's file: %w", err)
	}
	defer f.Close()
	key, size, err := v.Blobs.PutFile(ctx, f, v.owner())
	if err != nil {
		return state.Reference{}, fmt.Errorf("store a fragment: %w", err)
	}
	return state.Reference{Kind: "fragment", Format: in.Format, BlobKey: key, Size: size, Metadata: in.Metadata}, nil
}

// parseReference parses a reference as Python sends it: an array that begins with its kind.
func (v Store) parseReference(ctx context.Context, raw json.RawMessage) (state.Reference, error) {
	if f, ok := protocol.ParseFragment(raw); ok {
		return v.storeFragment(ctx, f)
	}
	var parts []json.RawMessage
	var kind, id string
	if json.Unmarshal(raw, &parts) != nil || len(parts) < 2 || json.Unmarshal(parts[0], &kind) != nil {
		return state.Reference{}, fmt.Errorf("%s is not a reference", raw)
	}
	if kind == "fragment" {
		return state.Reference{}, fmt.Errorf("%s is not a fragment: expected format, path, size and metadata", raw)
	}
	if kind != state.KindExecution && kind != state.KindInput && kind != state.KindAsset {
		return state.Reference{}, fmt.Errorf("unknown reference kind %q", kind)
	}
	if json.Unmarshal(parts[1], &id) != nil || id == "" {
		return state.Reference{}, fmt.Errorf("%s has no %s id", raw, kind)
	}
	ref := state.Reference{Kind: kind, ID: id}
	switch {
	case kind == state.KindExecution && len(parts) >= 4:
		_ = json.Unmarshal(parts[2], &ref.Module) // only the id matters
		_ = json.Unmarshal(parts[3], &ref.Target)
	case kind == state.KindAsset && len(parts) >= 5: // the scheduler has these fields, but a log line needs its own copy
		_ = json.Unmarshal(parts[2], &ref.Name)
		_ = json.Unmarshal(parts[3], &ref.Count)
		_ = json.Unmarshal(parts[4], &ref.Size)
	}
	return ref, nil
}

// ToPython converts a stored value to the form that a function receives, and fetches its blobs.
func (v Store) ToPython(ctx context.Context, in *state.Value) (protocol.Value, error) {
	out := protocol.Inline(in.Data)
	if in.BlobKey != "" {
		path, err := v.Blobs.Path(ctx, in.BlobKey)
		if err != nil {
			return protocol.Value{}, fmt.Errorf("failed to download blob: %w", err)
		}
		out = protocol.Value{Type: "file", Format: "json", Path: path}
	}
	out.Pickled = in.Pickle
	out.ResultOf = in.ResultOf
	isFragment := func(r state.Reference) bool { return r.Kind == "fragment" }
	references, err := convertReferences(ctx, in.References, isFragment, func(ctx context.Context, i int) (json.RawMessage, error) {
		return v.referenceToPython(ctx, in.References[i])
	})
	if err != nil {
		return protocol.Value{}, err
	}
	out.References = references
	return out, nil
}

func (v Store) referenceToPython(ctx context.Context, r state.Reference) (json.RawMessage, error) {
	if r.Kind != "fragment" {
		return EncodeReference(r)
	}
	path, err := v.Blobs.Path(ctx, r.BlobKey)
	if err != nil {
		return nil, fmt.Errorf("failed to download blob: %w", err)
	}
	return protocol.Fragment{Format: r.Format, Path: path, Size: r.Size, Metadata: r.Metadata}.Reference()
}

// EncodeReference encodes a reference to an execution, input or asset for Python.
func EncodeReference(r state.Reference) (json.RawMessage, error) {
	switch r.Kind {
	case state.KindInput:
		return json.Marshal([]string{r.Kind, r.ID})
	case state.KindAsset:
		var name *string
		if r.Name != "" {
			name = &r.Name
		}
		return json.Marshal([]any{r.Kind, r.ID, name, r.Count, r.Size})
	}
	return json.Marshal([]string{r.Kind, r.ID, r.Module, r.Target})
}

// ToJournal stores a value of a log line. References remain arrays, and a fragment's reference has
// the blob key in place of the file path.
func (v Store) ToJournal(ctx context.Context, in *protocol.Value) (journal.Value, error) {
	stored, err := v.ToState(ctx, in)
	if err != nil {
		return journal.Value{}, err
	}
	out := journal.Value{Type: "raw", Data: stored.Data}
	if stored.BlobKey != "" {
		out = journal.Value{Type: "blob", Key: stored.BlobKey, Size: stored.Size}
	}
	var references []json.RawMessage
	for _, r := range stored.References {
		raw, err := EncodeReference(r)
		if r.Kind == "fragment" {
			raw, err = protocol.Fragment{Format: r.Format, Path: r.BlobKey, Size: r.Size, Metadata: r.Metadata}.Reference()
		}
		if err != nil {
			return journal.Value{}, err
		}
		references = append(references, raw)
	}
	if len(references) > 0 {
		out.References, err = json.Marshal(references)
	}
	return out, err
}
